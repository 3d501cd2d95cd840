/* What the tests in C share: assertions, and results that are freed when a test ends. */
#ifndef KEYSTEAD_TEST_H
#define KEYSTEAD_TEST_H

#include <keystead.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>

/* Ends the program with the condition, and with the last error's message, unless the condition holds. */
#define check(condition) ((condition) ? (void)0 : fail(__FILE__, __LINE__, #condition))

/* Runs a call that must succeed and returns its result. */
#define ok(call) succeed(__FILE__, __LINE__, #call, call)

/* Runs a call that must fail with this kind of error, which is then in `failure`. */
#define fails(expected, call) (check(keep(ks_wait(call, LIMIT_MS, &error)) == NULL), check(failed_with(expected)))

/* Runs a test and prints its name and time. */
#define RUN_TEST(test)                                     \
    do {                                                   \
        double began = seconds();                          \
        test();                                            \
        printf("%5.1f s  %s\n", seconds() - began, #test); \
        fflush(stdout);                                    \
    } while (0)

/* Options of any type: OPTIONS(ks_put_options, .lease = lease). */
#define OPTIONS(type, ...) (&(type){.size = sizeof(type), __VA_ARGS__})

/* How long a call may take on a busy machine. */
enum { LIMIT_MS = 60000 };

/* What functions set when they fail. `failed_with` moves it to `failure`. */
extern ks_error *error, *failure;

_Noreturn void fail(const char *file, int line, const char *what);

/* Frees a result, an error or a handle when the test ends. */
void *keep(void *what);
void free_all(void);

void *succeed(const char *file, int line, const char *what, ks_call *call);
bool failed_with(ks_error_kind expected);

/* A client that waits as long as a busy machine needs. Its keys begin with `prefix`. */
ks_client *connect_below(const char *endpoints, const char *prefix);

/* Short for `ks_text`. */
ks_bytes t(const char *text);
bool same(ks_bytes bytes, const char *text);
/* The number that a call returned. */
int64_t number(const void *result);
double seconds(void);
/* The next of the ports that `keystead-testbed run` has reserved for this program. */
int free_port(void);
/* Pauses a child process and waits until all its threads have stopped, which `kill` does not. */
void pause_child(pid_t child);

#endif
