/* Preloaded into a member, this makes LMDB take PAGE_BYTES for the machine's page size. qemu's own option for that
 * cannot be used: with it, a mapping of a file does not show what is appended to the file later. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <unistd.h>

long sysconf(int name) {
    long (*original)(int) = dlsym(RTLD_NEXT, "sysconf");
    return name == _SC_PAGESIZE ? PAGE_BYTES : original(name);
}
