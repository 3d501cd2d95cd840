/* The compiler must warn of exactly the lines that are marked. */
#include <keystead.h>

size_t mistakes(ks_client *client, ks_bytes key) {
    ks_put(client, key, key, NULL); /* warns */
    ks_wait_lock(client, key, NULL, -1, NULL); /* warns */
    ks_kvs *wrong = ks_wait_range(client, ks_prefix(key), NULL, -1, NULL); /* warns */
    ks_range_result *right = ks_wait_range(client, ks_prefix(key), NULL, -1, NULL);
    ks_wait(ks_close(client), -1, NULL);
    ks_wait_close(client, -1, NULL);
    return wrong->len + right->len;
}
