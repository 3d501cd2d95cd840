/* Turns valgrind's search for leaks off in forked children, which must not free the objects of their parent. Its other checks stay on. */
#pragma once

#include <pthread.h>
#include <valgrind/valgrind.h>

static void ignore_leaks(void) { VALGRIND_CLO_CHANGE("--leak-check=no"); }

__attribute__((constructor)) static void ignore_leaks_of_children(void) { pthread_atfork(NULL, NULL, ignore_leaks); }
