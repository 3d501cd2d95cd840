/* Linked with the static library, libm and another Rust archive. Each must keep its own functions. */
#include <keystead.h>

#include <errno.h>
#include <math.h>

bool catches_its_panic(void);

int main(void) {
    volatile double negative = -1;
    errno = 0;
    /* The sqrt of Rust's runtime does not set errno. */
    bool has_libm = isnan(sqrt(negative)) && errno == EDOM;
    return !(has_libm && catches_its_panic() && !ks_wait_close(NULL, -1, NULL));
}
