/* The declarations of version 0.1.0, with which programs were compiled. This file never changes. */
#ifndef KEYSTEAD_H
#define KEYSTEAD_H
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
typedef enum ks_state {
  KS_STATE_ACTIVE = 0,
  KS_STATE_SUSPECT = 1,
  KS_STATE_LOST = 2,
} ks_state;
typedef enum ks_loss {
  KS_LOSS_NONE = 0,
  KS_LOSS_EXPIRED = 1,
  KS_LOSS_REVOKED = 2,
  KS_LOSS_FORGOTTEN = 3,
  KS_LOSS_AUTH_FAILED = 4,
  KS_LOSS_PAUSED = 5,
  KS_LOSS_FORKED = 6,
} ks_loss;
typedef enum ks_access {
  KS_ACCESS_UNKNOWN = -1,
  KS_ACCESS_READ = 0,
  KS_ACCESS_WRITE = 1,
  KS_ACCESS_READ_WRITE = 2,
} ks_access;
typedef enum ks_alarm_kind {
  KS_ALARM_KIND_UNKNOWN = 0,
  KS_ALARM_KIND_NO_SPACE = 1,
  KS_ALARM_KIND_CORRUPT = 2,
} ks_alarm_kind;
typedef enum ks_event_kind {
  KS_EVENT_KIND_PUT = 0,
  KS_EVENT_KIND_DELETE = 1,
} ks_event_kind;
typedef enum ks_cache_notice_kind {
  KS_CACHE_NOTICE_KIND_STATE = 0,
  KS_CACHE_NOTICE_KIND_CHANGES = 1,
} ks_cache_notice_kind;
typedef enum ks_error_kind {
  KS_ERROR_KIND_UNAVAILABLE = 1,
  KS_ERROR_KIND_DEADLINE_EXCEEDED = 2,
  KS_ERROR_KIND_CANCELLED = 3,
  KS_ERROR_KIND_COMPACTED = 4,
  KS_ERROR_KIND_FUTURE_REVISION = 5,
  KS_ERROR_KIND_LEASE_NOT_FOUND = 6,
  KS_ERROR_KIND_LOCK_LOST = 7,
  KS_ERROR_KIND_NOT_LEADER = 8,
  KS_ERROR_KIND_UNAUTHENTICATED = 9,
  KS_ERROR_KIND_PERMISSION_DENIED = 10,
  KS_ERROR_KIND_NO_SPACE = 11,
  KS_ERROR_KIND_TOO_MANY_REQUESTS = 12,
  KS_ERROR_KIND_TOO_LARGE = 13,
  KS_ERROR_KIND_INVALID_ARGUMENT = 14,
  KS_ERROR_KIND_NOT_FOUND = 15,
  KS_ERROR_KIND_FAILED_PRECONDITION = 16,
  KS_ERROR_KIND_COMPARE_FAILED = 17,
  KS_ERROR_KIND_UNIMPLEMENTED = 18,
  KS_ERROR_KIND_CORRUPT = 19,
  KS_ERROR_KIND_FILE = 20,
  KS_ERROR_KIND_CLOSED = 21,
  KS_ERROR_KIND_INTERNAL = 22,
  KS_ERROR_KIND_LOCK_TIMEOUT = 23,
  KS_ERROR_KIND_FORKED = 24,
  KS_ERROR_KIND_INTERRUPTED = 25,
} ks_error_kind;
typedef enum ks_field {
  KS_FIELD_VERSION = 0,
  KS_FIELD_CREATE_REVISION = 1,
  KS_FIELD_MOD_REVISION = 2,
  KS_FIELD_LEASE = 3,
  KS_FIELD_VALUE = 4,
} ks_field;
typedef enum ks_isolation {
  KS_ISOLATION_SERIALIZABLE_SNAPSHOT = 0,
  KS_ISOLATION_SERIALIZABLE = 1,
  KS_ISOLATION_REPEATABLE_READS = 2,
  KS_ISOLATION_READ_COMMITTED = 3,
} ks_isolation;
typedef enum ks_job_state {
  KS_JOB_STATE_RUNNING = 0,
  KS_JOB_STATE_FINISHED = 1,
  KS_JOB_STATE_DIED = 2,
} ks_job_state;
typedef enum ks_keys_kind {
  KS_KEYS_KIND_KEY = 0,
  KS_KEYS_KIND_PREFIX = 1,
  KS_KEYS_KIND_FROM_KEY = 2,
  KS_KEYS_KIND_BETWEEN = 3,
} ks_keys_kind;
typedef enum ks_leader_event_kind {
  KS_LEADER_EVENT_KIND_LEADER = 0,
  KS_LEADER_EVENT_KIND_NO_LEADER = 1,
  KS_LEADER_EVENT_KIND_DISCONNECTED = 2,
} ks_leader_event_kind;
typedef enum ks_reset_cause {
  KS_RESET_CAUSE_NONE = 0,
  KS_RESET_CAUSE_BEGUN = 1,
  KS_RESET_CAUSE_COMPACTED = 2,
  KS_RESET_CAUSE_RESTORED = 3,
} ks_reset_cause;
typedef enum ks_notice_kind {
  KS_NOTICE_KIND_EVENTS = 0,
  KS_NOTICE_KIND_PROGRESS = 1,
  KS_NOTICE_KIND_DISCONNECTED = 2,
  KS_NOTICE_KIND_RESUMED = 3,
  KS_NOTICE_KIND_RESET = 4,
  KS_NOTICE_KIND_DIFF = 5,
} ks_notice_kind;
typedef enum ks_on_gap {
  KS_ON_GAP_RESET = 0,
  KS_ON_GAP_DIFF = 1,
  KS_ON_GAP_FAIL = 2,
} ks_on_gap;
typedef enum ks_op_kind {
  KS_OP_KIND_PUT = 0,
  KS_OP_KIND_GET = 1,
  KS_OP_KIND_DELETE = 2,
  KS_OP_KIND_TXN = 3,
} ks_op_kind;
typedef enum ks_outcome {
  KS_OUTCOME_NOT_APPLIED = 0,
  KS_OUTCOME_APPLIED = 1,
  KS_OUTCOME_UNKNOWN = 2,
} ks_outcome;
typedef enum ks_relation {
  KS_RELATION_EQUAL = 0,
  KS_RELATION_NOT_EQUAL = 1,
  KS_RELATION_GREATER = 2,
  KS_RELATION_LESS = 3,
} ks_relation;
typedef enum ks_sort {
  KS_SORT_NONE = 0,
  KS_SORT_KEY = 1,
  KS_SORT_VERSION = 2,
  KS_SORT_CREATE_REVISION = 3,
  KS_SORT_MOD_REVISION = 4,
  KS_SORT_VALUE = 5,
} ks_sort;
typedef struct ks_cache ks_cache;
typedef struct ks_call ks_call;
typedef struct ks_client ks_client;
typedef struct ks_guard ks_guard;
typedef struct ks_job_run ks_job_run;
typedef struct ks_observer ks_observer;
typedef struct ks_queue ks_queue;
typedef struct ks_registration ks_registration;
typedef struct ks_resolver ks_resolver;
typedef struct ks_scanner ks_scanner;
typedef struct ks_server ks_server;
typedef struct ks_session ks_session;
typedef struct ks_stm ks_stm;
typedef struct ks_stm_run ks_stm_run;
typedef struct ks_subscription ks_subscription;
typedef struct ks_update ks_update;
typedef struct ks_watcher ks_watcher;
typedef struct ks_bytes {
  const char *data;
  size_t len;
} ks_bytes;
typedef struct ks_keys {
  int32_t kind;
  struct ks_bytes key;
  struct ks_bytes end;
} ks_keys;
typedef struct ks_kv {
  struct ks_bytes key;
  struct ks_bytes value;
  int64_t create_revision;
  int64_t mod_revision;
  int64_t version;
  int64_t lease;
} ks_kv;
typedef struct ks_error {
  int32_t kind;
  int32_t outcome;
  bool retryable;
  int32_t code;
  const char *message;
  const char *endpoint;
  const struct ks_kv *current;
} ks_error;
typedef struct ks_cache_view {
  int64_t revision;
  const struct ks_kv *kvs;
  size_t len;
} ks_cache_view;
typedef struct ks_lag {
  int64_t revision;
  int64_t staleness_ms;
  size_t buffered_bytes;
  bool connected;
} ks_lag;
typedef void (*ks_callback)(void *user, void *result, struct ks_error *error);
typedef struct ks_connect_options {
  size_t size;
  bool from_env;
  const char *user;
  const char *password;
  const char *ca;
  const char *cert;
  const char *key;
  const char *server_name;
  bool insecure_skip_verify;
  struct ks_bytes namespace_prefix;
  int64_t deadline_ms;
  bool requires_leader;
  int64_t dial_timeout_ms;
  int64_t sync_interval_ms;
  const char *const *nameservers;
  size_t nameservers_len;
  bool lazy;
} ks_connect_options;
typedef struct ks_call_options {
  size_t size;
  int64_t deadline_ms;
  bool requires_leader;
} ks_call_options;
typedef struct ks_texts {
  const char *const *texts;
  size_t len;
} ks_texts;
typedef struct ks_lock_options {
  size_t size;
  int64_t timeout_ms;
  int64_t ttl_ms;
  struct ks_session *session;
  bool no_wait;
} ks_lock_options;
typedef struct ks_range_options {
  size_t size;
  int64_t limit;
  int64_t revision;
  int32_t sort;
  bool descending;
  bool serializable;
  bool keys_only;
  bool count_only;
  int64_t min_mod_revision;
  int64_t max_mod_revision;
  int64_t min_create_revision;
  int64_t max_create_revision;
} ks_range_options;
typedef struct ks_scan_options {
  size_t size;
  int64_t revision;
  int64_t page;
  bool keys_only;
  bool serializable;
} ks_scan_options;
typedef struct ks_put_options {
  size_t size;
  int64_t lease;
  bool prev_kv;
  bool ignore_value;
  bool ignore_lease;
  bool if_missing;
  bool if_present;
  int64_t if_mod_revision;
  struct ks_bytes if_value;
} ks_put_options;
typedef struct ks_delete_options {
  size_t size;
  bool prev_kv;
  int64_t if_mod_revision;
  struct ks_bytes if_value;
} ks_delete_options;
typedef struct ks_compare {
  struct ks_keys keys;
  int32_t field;
  int32_t relation;
  int64_t number;
  struct ks_bytes value;
} ks_compare;
typedef struct ks_op {
  int32_t kind;
  struct ks_keys keys;
  struct ks_bytes value;
  const struct ks_put_options *put_options;
  const struct ks_range_options *range_options;
  bool prev_kv;
  const struct ks_txn *txn;
} ks_op;
typedef struct ks_txn {
  size_t size;
  const struct ks_compare *when;
  size_t when_len;
  const struct ks_op *then;
  size_t then_len;
  const struct ks_op *otherwise;
  size_t otherwise_len;
  bool once;
} ks_txn;
typedef struct ks_completion {
  uint64_t token;
  void *result;
  struct ks_error *error;
} ks_completion;
typedef struct ks_registration_status {
  bool registered;
  int64_t revision;
  int32_t loss;
} ks_registration_status;
typedef struct ks_service_endpoint {
  const char *address;
  const char *metadata;
} ks_service_endpoint;
typedef struct ks_service_endpoints {
  const struct ks_service_endpoint *endpoints;
  size_t len;
} ks_service_endpoints;
typedef struct ks_server_options {
  size_t size;
  const char *directory;
  const char *binary;
  const char *const *arguments;
  size_t arguments_len;
  int64_t start_timeout_ms;
} ks_server_options;
typedef struct ks_watch_options {
  size_t size;
  int64_t start_revision;
  bool state_first;
  bool prev_kv;
  bool no_put;
  bool no_delete;
  bool progress;
  int on_gap;
  uint32_t max_keys;
  size_t buffer_bytes;
} ks_watch_options;
typedef struct ks_alarm {
  uint64_t member_id;
  int kind;
} ks_alarm;
typedef struct ks_alarm_list {
  const struct ks_alarm *alarms;
  size_t len;
} ks_alarm_list;
typedef struct ks_auth_state {
  bool enabled;
  uint64_t revision;
} ks_auth_state;
typedef struct ks_event {
  enum ks_event_kind kind;
  struct ks_kv kv;
  const struct ks_kv *prev_kv;
} ks_event;
typedef struct ks_cache_notice {
  int kind;
  int64_t revision;
  const struct ks_kv *kvs;
  size_t kvs_len;
  const struct ks_event *events;
  size_t events_len;
} ks_cache_notice;
typedef struct ks_cache_notices {
  const struct ks_cache_notice *notices;
  size_t len;
} ks_cache_notices;
typedef struct ks_header {
  uint64_t cluster_id;
  uint64_t member_id;
  int64_t revision;
  uint64_t raft_term;
} ks_header;
typedef struct ks_delete_result {
  struct ks_header header;
  int64_t deleted;
  const struct ks_kv *prev_kvs;
  size_t len;
} ks_delete_result;
typedef struct ks_hash_result {
  struct ks_header header;
  uint32_t hash;
  int64_t compact_revision;
  int64_t revision;
} ks_hash_result;
typedef struct ks_process {
  const char *host;
  const char *program;
  uint32_t pid;
  int64_t since;
} ks_process;
typedef struct ks_job_status {
  struct ks_bytes name;
  int32_t state;
  int32_t exit_code;
  int64_t took_ms;
  struct ks_bytes output;
  struct ks_process process;
  int64_t every_ms;
} ks_job_status;
typedef struct ks_jobs {
  const struct ks_job_status *jobs;
  size_t len;
} ks_jobs;
typedef struct ks_kvs {
  const struct ks_kv *kvs;
  size_t len;
} ks_kvs;
typedef struct ks_leader_event {
  int kind;
  const struct ks_kv *kv;
} ks_leader_event;
typedef struct ks_lease {
  struct ks_header header;
  int64_t id;
  int64_t ttl_ms;
} ks_lease;
typedef struct ks_lease_status {
  int64_t id;
  int64_t remaining_ms;
  int64_t ttl_ms;
  const struct ks_bytes *keys;
  size_t len;
} ks_lease_status;
typedef struct ks_leases {
  const int64_t *ids;
  size_t len;
} ks_leases;
typedef struct ks_lock_client {
  const struct ks_process *process;
  struct ks_bytes key;
  int64_t lease;
  int64_t fencing_token;
} ks_lock_client;
typedef struct ks_lock_queue {
  struct ks_bytes name;
  const struct ks_lock_client *holders;
  size_t holders_len;
  const struct ks_lock_client *waiters;
  size_t waiters_len;
} ks_lock_queue;
typedef struct ks_locks {
  const struct ks_lock_queue *locks;
  size_t len;
} ks_locks;
typedef struct ks_member {
  uint64_t id;
  const char *name;
  const char *const *peer_urls;
  size_t peer_urls_len;
  const char *const *client_urls;
  size_t client_urls_len;
  bool is_learner;
} ks_member;
typedef struct ks_members {
  const struct ks_member *members;
  size_t len;
} ks_members;
typedef struct ks_notice {
  int kind;
  int64_t revision;
  const struct ks_event *events;
  size_t events_len;
  const struct ks_kv *kvs;
  size_t kvs_len;
  uint32_t page;
  bool last;
  enum ks_reset_cause cause;
  const struct ks_error *error;
} ks_notice;
typedef struct ks_notices {
  const struct ks_notice *notices;
  size_t len;
} ks_notices;
typedef struct ks_range_result {
  struct ks_header header;
  const struct ks_kv *kvs;
  size_t len;
  int64_t count;
  bool more;
} ks_range_result;
typedef struct ks_put_result {
  struct ks_header header;
  const struct ks_kv *prev_kv;
} ks_put_result;
typedef struct ks_txn_result {
  struct ks_header header;
  bool succeeded;
  const struct ks_op_result *results;
  size_t len;
} ks_txn_result;
typedef struct ks_op_result {
  const struct ks_range_result *range;
  const struct ks_put_result *put;
  const struct ks_delete_result *deletion;
  const struct ks_txn_result *txn;
} ks_op_result;
typedef struct ks_pair {
  struct ks_bytes key;
  struct ks_bytes value;
} ks_pair;
typedef struct ks_pairs {
  const struct ks_pair *pairs;
  size_t len;
} ks_pairs;
typedef struct ks_permission {
  int access;
  struct ks_bytes key;
  struct ks_bytes end;
} ks_permission;
typedef struct ks_permissions {
  const struct ks_permission *permissions;
  size_t len;
} ks_permissions;
typedef struct ks_snapshot {
  uint64_t size_bytes;
  uint8_t digest[32];
  const char *version;
} ks_snapshot;
typedef struct ks_status {
  struct ks_header header;
  const char *version;
  const char *storage_version;
  int64_t db_size_bytes;
  int64_t db_size_in_use_bytes;
  int64_t db_size_quota_bytes;
  uint64_t leader;
  uint64_t raft_index;
  uint64_t raft_applied_index;
  uint64_t raft_term;
  bool is_learner;
  const char *const *errors;
  size_t len;
} ks_status;
#ifdef __cplusplus
extern "C" {
#endif // __cplusplus
ks_bytes ks_text(const char *text);
ks_keys ks_key(ks_bytes key);
ks_keys ks_prefix(ks_bytes prefix);
ks_keys ks_from_key(ks_bytes key);
ks_keys ks_between(ks_bytes key, ks_bytes end);
ks_call *ks_auth_enable(ks_client *client);
ks_call *ks_auth_disable(ks_client *client);
ks_call *ks_auth_status(ks_client *client);
ks_call *ks_user_add(ks_client *client, const char *name, const char *password);
ks_call *ks_user_delete(ks_client *client, const char *name);
ks_call *ks_user_roles(ks_client *client, const char *name);
ks_call *ks_user_list(ks_client *client);
ks_call *ks_user_change_password(ks_client *client, const char *name, const char *password);
ks_call *ks_user_grant_role(ks_client *client, const char *name, const char *role);
ks_call *ks_user_revoke_role(ks_client *client, const char *name, const char *role);
ks_call *ks_role_add(ks_client *client, const char *name);
ks_call *ks_role_delete(ks_client *client, const char *name);
ks_call *ks_role_permissions(ks_client *client, const char *name);
ks_call *ks_role_list(ks_client *client);
ks_call *ks_role_grant(ks_client *client, const char *name, int access, ks_keys keys);
ks_call *ks_role_revoke(ks_client *client, const char *name, ks_keys keys);
ks_call *ks_cache_open(ks_client *client, ks_keys keys, size_t max_bytes);
ks_kv *ks_cache_get(ks_cache *cache, ks_bytes key, ks_error **error);
ks_cache_view *ks_cache_range(ks_cache *cache, ks_keys keys, ks_error **error);
ks_lag *ks_cache_lag(ks_cache *cache, ks_error **error);
ks_call *ks_cache_sync(ks_cache *cache);
ks_call *ks_cache_reach(ks_cache *cache, int64_t revision);
bool ks_cache_close(ks_cache *cache);
ks_subscription *ks_cache_subscribe(ks_cache *cache, ks_error **error);
ks_call *ks_subscription_next(ks_subscription *subscription, size_t max);
bool ks_subscription_cancel(ks_subscription *subscription);
void *ks_wait(ks_call *call, int64_t timeout_ms, ks_error **error);
bool ks_start(ks_call *call, ks_callback callback, void *user, ks_error **error);
bool ks_submit(ks_call *call, ks_queue *queue, uint64_t token, ks_error **error);
bool ks_cancel(ks_call *call);
ks_call *ks_connect(const char *endpoints, const ks_connect_options *options);
ks_client *ks_namespace(ks_client *client, ks_bytes prefix, ks_error **error);
ks_client *ks_with_options(ks_client *client, const ks_call_options *options, ks_error **error);
ks_call *ks_at(ks_client *client, const char *endpoint);
ks_texts *ks_endpoints(ks_client *client, ks_error **error);
ks_call *ks_sync_endpoints(ks_client *client);
ks_call *ks_close(ks_client *client);
bool ks_is_closed(ks_client *client);
bool ks_set_threads(int64_t threads, ks_error **error);
const char *ks_version(void);
ks_call *ks_member_list(ks_client *client, bool linearizable);
ks_call *ks_member_add(ks_client *client, const char *const *peer_urls, size_t len, bool is_learner);
ks_call *ks_member_remove(ks_client *client, uint64_t id);
ks_call *ks_member_update(ks_client *client, uint64_t id, const char *const *peer_urls, size_t len);
ks_call *ks_member_promote(ks_client *client, uint64_t id);
ks_call *ks_campaign(ks_client *client, ks_bytes name, ks_bytes value, const ks_lock_options *options);
ks_call *ks_proclaim(ks_guard *leadership, ks_bytes value);
ks_call *ks_leader(ks_client *client, ks_bytes name);
ks_observer *ks_observe(ks_client *client, ks_bytes name, ks_error **error);
ks_call *ks_observe_next(ks_observer *observer);
ks_call *ks_job_start(ks_client *client, ks_bytes name, int64_t every_ms, bool retry);
ks_call *ks_job_finish(ks_job_run *run, int32_t exit_code, ks_bytes output);
ks_call *ks_job_list(ks_client *client, ks_bytes prefix);
ks_call *ks_get(ks_client *client, ks_bytes key);
ks_call *ks_range(ks_client *client, ks_keys keys, const ks_range_options *options);
ks_scanner *ks_scan(ks_client *client, ks_keys keys, const ks_scan_options *options, ks_error **error);
ks_call *ks_scan_next(ks_scanner *scanner);
ks_call *ks_put(ks_client *client, ks_bytes key, ks_bytes value, const ks_put_options *options);
ks_call *ks_delete(ks_client *client, ks_keys keys, const ks_delete_options *options);
ks_call *ks_compact(ks_client *client, int64_t revision, bool physical);
ks_call *ks_lease_grant(ks_client *client, int64_t ttl_ms);
ks_call *ks_lease_keep_alive(ks_client *client, int64_t lease);
ks_call *ks_lease_time_to_live(ks_client *client, int64_t lease, bool keys);
ks_call *ks_lease_revoke(ks_client *client, int64_t lease);
ks_call *ks_lease_list(ks_client *client);
ks_call *ks_lock_list(ks_client *client, ks_bytes prefix);
ks_call *ks_lock(ks_client *client, ks_bytes name, const ks_lock_options *options);
ks_call *ks_try_lock(ks_client *client, ks_bytes name, const ks_lock_options *options);
ks_call *ks_read_lock(ks_client *client, ks_bytes name, const ks_lock_options *options);
ks_call *ks_try_read_lock(ks_client *client, ks_bytes name, const ks_lock_options *options);
ks_call *ks_write_lock(ks_client *client, ks_bytes name, const ks_lock_options *options);
ks_call *ks_try_write_lock(ks_client *client, ks_bytes name, const ks_lock_options *options);
ks_call *ks_acquire(ks_client *client, ks_bytes name, int64_t permits, const ks_lock_options *options);
ks_call *ks_try_acquire(ks_client *client, ks_bytes name, int64_t permits, const ks_lock_options *options);
ks_call *ks_unlock(ks_guard *guard);
int64_t ks_guard_fencing_token(ks_guard *guard);
ks_bytes *ks_guard_key(ks_guard *guard, ks_error **error);
int64_t ks_guard_lease(ks_guard *guard);
ks_state ks_guard_state(ks_guard *guard);
ks_loss ks_guard_loss(ks_guard *guard);
bool ks_guard_check(ks_guard *guard, ks_error **error);
ks_call *ks_guard_lost(ks_guard *guard);
ks_call *ks_guard_put(ks_guard *guard, ks_bytes key, ks_bytes value, const ks_put_options *options);
ks_call *ks_guard_txn(ks_guard *guard, const ks_txn *txn);
ks_call *ks_member_status(ks_client *client);
ks_call *ks_defragment(ks_client *client);
ks_call *ks_hash(ks_client *client, int64_t revision);
ks_call *ks_alarms(ks_client *client);
ks_call *ks_disarm(ks_client *client, uint64_t member_id, int kind);
ks_call *ks_move_leader(ks_client *client, uint64_t target);
ks_call *ks_save_snapshot(ks_client *client, const char *file);
bool ks_free(void *what);
ks_queue *ks_queue_new(ks_error **error);
int ks_queue_descriptor(ks_queue *queue);
bool ks_queue_next(ks_queue *queue, ks_completion *completion);
ks_call *ks_barrier_hold(ks_client *client, ks_bytes name);
ks_call *ks_barrier_release(ks_client *client, ks_bytes name);
ks_call *ks_barrier_wait(ks_client *client, ks_bytes name);
ks_call *ks_enqueue(ks_client *client, ks_bytes name, ks_bytes item);
ks_call *ks_dequeue(ks_client *client, ks_bytes name, int64_t timeout_ms);
ks_call *ks_register(ks_client *client, ks_bytes service, const char *address, const char *metadata, int64_t ttl_ms);
ks_bytes *ks_registration_key(ks_registration *registration, ks_error **error);
ks_registration_status *ks_registration_look(ks_registration *registration, ks_error **error);
ks_call *ks_registration_changed(ks_registration *registration, const ks_registration_status *seen);
ks_call *ks_withdraw(ks_registration *registration);
ks_call *ks_resolve(ks_client *client, ks_bytes service);
ks_service_endpoints *ks_resolver_endpoints(ks_resolver *resolver, ks_error **error);
ks_service_endpoint *ks_resolver_pick(ks_resolver *resolver, bool random, ks_error **error);
ks_call *ks_resolver_changed(ks_resolver *resolver, const ks_service_endpoints *seen);
ks_call *ks_resolver_sync(ks_resolver *resolver);
bool ks_resolver_close(ks_resolver *resolver);
ks_server *ks_server_start(const ks_server_options *options, ks_error **error);
ks_bytes *ks_server_endpoint(ks_server *server, ks_error **error);
int64_t ks_server_pid(ks_server *server);
bool ks_server_stop(ks_server *server, ks_error **error);
bool ks_server_kill(ks_server *server, ks_error **error);
bool ks_server_restart(ks_server *server, ks_error **error);
ks_call *ks_session_open(ks_client *client, int64_t ttl_ms);
int64_t ks_session_lease(ks_session *session);
int64_t ks_session_ttl_ms(ks_session *session);
int64_t ks_session_remaining_ms(ks_session *session);
ks_state ks_session_state(ks_session *session);
ks_loss ks_session_loss(ks_session *session);
ks_call *ks_session_lost(ks_session *session);
ks_call *ks_session_put(ks_session *session, ks_bytes key, ks_bytes value);
ks_call *ks_session_close(ks_session *session);
ks_stm *ks_stm_new(ks_client *client, int isolation, ks_error **error);
ks_call *ks_stm_begin(ks_stm *stm);
ks_call *ks_stm_get(ks_stm_run *run, ks_bytes key);
ks_call *ks_stm_range(ks_stm_run *run, ks_keys keys);
bool ks_stm_put(ks_stm_run *run, ks_bytes key, ks_bytes value, int64_t lease, ks_error **error);
bool ks_stm_delete(ks_stm_run *run, ks_bytes key, ks_error **error);
ks_call *ks_stm_commit(ks_stm_run *run);
ks_call *ks_txn_run(ks_client *client, const ks_txn *txn);
ks_update *ks_update_new(ks_client *client, ks_bytes key, ks_error **error);
ks_call *ks_update_read(ks_update *update);
ks_call *ks_update_write(ks_update *update, ks_bytes value);
ks_kv *ks_update_current(ks_update *update, ks_error **error);
ks_call *ks_watch(ks_client *client, ks_keys keys, const ks_watch_options *options);
ks_call *ks_watch_next(ks_watcher *watcher, size_t max);
bool ks_watch_cancel(ks_watcher *watcher);
ks_lag *ks_watch_lag(ks_watcher *watcher, ks_error **error);
#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus
#endif
