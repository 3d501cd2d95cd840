/* Frees the DLL while its threads run. It must stay loaded, and release its lock at the exit. */
#include <windows.h>

#include <keystead.h>
#include <stdio.h>

#define FUNCTION(name) ((__typeof__(&name))(void (*)(void))GetProcAddress(library, #name))

int main(void) {
    HMODULE library = LoadLibraryA("keystead.dll");
    if (library == NULL) return 1;
    ks_client *client = FUNCTION(ks_wait)(FUNCTION(ks_connect)(NULL, NULL), -1, NULL);
    ks_lock_options options = {.size = sizeof options, .ttl_ms = 600000};
    ks_call *lock = FUNCTION(ks_lock)(client, FUNCTION(ks_text)("exit/unload"), &options);
    if (FUNCTION(ks_wait)(lock, -1, NULL) == NULL) return 2;
    if (!FreeLibrary(library) || GetModuleHandleA("keystead.dll") == NULL) return 3;
    puts("exits with a lock");
}
