#include "test.h"

#include <signal.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

ks_error *error, *failure;

static void *kept[4096];
static size_t kept_len;

void fail(const char *file, int line, const char *what) {
    const ks_error *last = error != NULL ? error : failure;
    fprintf(stderr, "%s:%d: %s\n    last error: %s\n", file, line, what, last == NULL ? "none" : last->message);
    exit(1);
}

void *keep(void *what) {
    if (what != NULL) {
        check(kept_len < sizeof kept / sizeof *kept);
        kept[kept_len++] = what;
    }
    return what;
}

void free_all(void) {
    while (kept_len > 0) {
        ks_free(kept[--kept_len]);
    }
    failure = NULL;
}

void *succeed(const char *file, int line, const char *what, ks_call *call) {
    void *result = keep(ks_wait(call, LIMIT_MS, &error));
    if (error != NULL) {
        fail(file, line, what);
    }
    return result;
}

bool failed_with(ks_error_kind expected) {
    failure = keep(error);
    error = NULL;
    return failure != NULL && failure->kind == (int32_t)expected;
}

ks_client *connect_below(const char *endpoints, const char *prefix) {
    return ok(ks_connect(endpoints, OPTIONS(ks_connect_options, .namespace_prefix = t(prefix), .insecure_skip_verify = true,
                                            .deadline_ms = LIMIT_MS, .dial_timeout_ms = LIMIT_MS)));
}

ks_bytes t(const char *text) {
    return ks_text(text);
}

bool same(ks_bytes bytes, const char *text) {
    return bytes.len == strlen(text) && memcmp(bytes.data, text, bytes.len) == 0;
}

int64_t number(const void *result) {
    return *(const int64_t *)result;
}

double seconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

int free_port(void) {
    enum { RESERVED_PORTS = 15 };
    static int used;
    const char *first = getenv("KEYSTEAD_FREE_PORT");
    check(first != NULL && used < RESERVED_PORTS);
    return atoi(first) + used++;
}

void pause_child(pid_t child) {
    int status;
    check(kill(child, SIGSTOP) == 0 && waitpid(child, &status, WUNTRACED) == child && WIFSTOPPED(status));
}

static pid_t parent;

__attribute__((constructor)) static void remember_parent(void) {
    parent = getpid();
}

/* LeakSanitizer asks this at exit. A forked child has none of its parent's threads, so it would report what their stacks refer to. */
int __lsan_is_turned_off(void);
int __lsan_is_turned_off(void) {
    return getpid() != parent;
}
