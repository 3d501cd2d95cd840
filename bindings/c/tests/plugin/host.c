/* Loads and unloads a plugin twice. The host does not link the library, so the plugin's calls are its first.
 *
 *     host PLUGIN MOMENT FATE
 *
 * MOMENT is when the plugin uses the library: see plugin.cpp. FATE is "unloaded" or "kept": what dlclose must do. */
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Ends a host that hangs. */
enum { LIMIT_SECS = 180 };

#define check(condition) ((condition) ? (void)0 : fail(#condition))

static pthread_barrier_t step;

static void fail(const char *what) {
    const char *cause = dlerror();
    fprintf(stderr, "host.c: %s: %s\n", what, cause != NULL ? cause : "not true");
    _exit(1);
}

/* Calls the plugin, and ends only after dlclose, when the destructors of its thread-local variables run. */
static void *outlive(void *plugin) {
    void (*work)(void);
    *(void **)&work = dlsym(plugin, "work");
    check(work != NULL);
    work();
    pthread_barrier_wait(&step);
    pthread_barrier_wait(&step);
    return NULL;
}

static void load_and_unload(const char *path, int binding, const char *fate) {
    void *plugin = dlopen(path, binding);
    check(plugin != NULL);
    pthread_t thread;
    check(pthread_create(&thread, NULL, outlive, plugin) == 0);
    pthread_barrier_wait(&step);
    check(dlclose(plugin) == 0);
    pthread_barrier_wait(&step);
    check(pthread_join(thread, NULL) == 0);
    check(strcmp(fate, dlopen(path, RTLD_LAZY | RTLD_NOLOAD) != NULL ? "kept" : "unloaded") == 0);

    /* The library's fork handlers must still be there, or be gone. */
    pid_t child = fork();
    if (child == 0) _exit(0);
    int status;
    check(waitpid(child, &status, 0) == child && status == 0);
}

int main(int count, char **arguments) {
    check(count == 4 && setenv("MOMENT", arguments[2], 1) == 0 && pthread_barrier_init(&step, NULL, 2) == 0);
    alarm(LIMIT_SECS);
    load_and_unload(arguments[1], RTLD_LAZY, arguments[3]);
    load_and_unload(arguments[1], RTLD_NOW, arguments[3]);
}
