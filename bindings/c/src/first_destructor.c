/* The linker gets this file last, so its destructor is the first of the shared library: see last_exit_handler.rs. */

__attribute__((visibility("hidden"))) void keystead_last_exit_handler(void);

__attribute__((destructor)) static void first_destructor(void) {
    keystead_last_exit_handler();
}
