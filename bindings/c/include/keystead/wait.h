/* Waits with typed results: ks_wait_NAME(ARGUMENTS, wait_ms, error) is ks_wait(ks_NAME(ARGUMENTS), wait_ms, error). For a call without a result
 * it returns whether the call succeeded. Include keystead.h, which describes the calls. */

/* This file is generated from the sources in bindings/c/src. */

#ifndef KEYSTEAD_WAIT_H
#define KEYSTEAD_WAIT_H

#ifdef __cplusplus
#define KS_CAST(type, result) static_cast<type *>(result)
#define KS_NULL nullptr
#else
#define KS_CAST(type, result) (type *)(result)
#define KS_NULL NULL
#endif

/* Runs a call like ks_wait, frees its result, and returns whether it succeeded. */
static inline bool ks_succeeds(ks_call *call, int64_t wait_ms, ks_error **error) {
  ks_error *failed = KS_NULL;
  ks_free(ks_wait(call, wait_ms, &failed));
  if (!failed) return true;
  if (error && !*error) {
    *error = failed;
  } else {
    ks_free(failed);
  }
  return false;
}

KS_MUST_USE
static inline ks_header *ks_wait_auth_enable(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_auth_enable(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_auth_disable(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_auth_disable(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_auth_state *ks_wait_auth_status(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_auth_state, ks_wait(ks_auth_status(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_user_add(ks_client *client, const char *name, const char *password, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_add(client, name, password), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_user_delete(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_delete(client, name), wait_ms, error));
}

KS_MUST_USE
static inline ks_texts *ks_wait_user_roles(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_texts, ks_wait(ks_user_roles(client, name), wait_ms, error));
}

KS_MUST_USE
static inline ks_texts *ks_wait_user_list(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_texts, ks_wait(ks_user_list(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_user_change_password(ks_client *client, const char *name, const char *password, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_change_password(client, name, password), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_user_grant_role(ks_client *client, const char *name, const char *role, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_grant_role(client, name, role), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_user_revoke_role(ks_client *client, const char *name, const char *role, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_revoke_role(client, name, role), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_role_add(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_role_add(client, name), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_role_delete(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_role_delete(client, name), wait_ms, error));
}

KS_MUST_USE
static inline ks_permissions *ks_wait_role_permissions(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_permissions, ks_wait(ks_role_permissions(client, name), wait_ms, error));
}

KS_MUST_USE
static inline ks_texts *ks_wait_role_list(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_texts, ks_wait(ks_role_list(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_role_grant(ks_client *client, const char *role, int access, ks_keys keys, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_role_grant(client, role, access, keys), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_role_revoke(ks_client *client, const char *role, ks_keys keys, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_role_revoke(client, role, keys), wait_ms, error));
}

KS_MUST_USE
static inline ks_cache *ks_wait_cache_open(ks_client *client, ks_keys keys, size_t max_bytes, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_cache, ks_wait(ks_cache_open(client, keys, max_bytes), wait_ms, error));
}

KS_MUST_USE
static inline int64_t *ks_wait_cache_sync(ks_cache *cache, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_cache_sync(cache), wait_ms, error));
}

static inline bool ks_wait_cache_reach(ks_cache *cache, int64_t revision, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_cache_reach(cache, revision), wait_ms, error);
}

KS_MUST_USE
static inline ks_cache_notices *ks_wait_subscription_next(ks_subscription *subscription, size_t max, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_cache_notices, ks_wait(ks_subscription_next(subscription, max), wait_ms, error));
}

KS_MUST_USE
static inline ks_client *ks_wait_connect(const char *endpoints, const ks_connect_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_client, ks_wait(ks_connect(endpoints, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_client *ks_wait_at(ks_client *client, const char *endpoint, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_client, ks_wait(ks_at(client, endpoint), wait_ms, error));
}

static inline bool ks_wait_close(ks_client *client, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_close(client), wait_ms, error);
}

KS_MUST_USE
static inline ks_texts *ks_wait_sync_endpoints(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_texts, ks_wait(ks_sync_endpoints(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_members *ks_wait_member_list(ks_client *client, bool linearizable, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_members, ks_wait(ks_member_list(client, linearizable), wait_ms, error));
}

KS_MUST_USE
static inline ks_member *ks_wait_member_add(ks_client *client, const char *const *peer_urls, size_t len, bool is_learner, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_member, ks_wait(ks_member_add(client, peer_urls, len, is_learner), wait_ms, error));
}

KS_MUST_USE
static inline ks_members *ks_wait_member_update(ks_client *client, uint64_t id, const char *const *peer_urls, size_t len, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_members, ks_wait(ks_member_update(client, id, peer_urls, len), wait_ms, error));
}

KS_MUST_USE
static inline ks_members *ks_wait_member_remove(ks_client *client, uint64_t id, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_members, ks_wait(ks_member_remove(client, id), wait_ms, error));
}

KS_MUST_USE
static inline ks_members *ks_wait_member_promote(ks_client *client, uint64_t id, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_members, ks_wait(ks_member_promote(client, id), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_campaign(ks_client *client, ks_bytes name, ks_bytes value, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_campaign(client, name, value, options), wait_ms, error));
}

static inline bool ks_wait_proclaim(ks_guard *guard, ks_bytes value, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_proclaim(guard, value), wait_ms, error);
}

KS_MUST_USE
static inline ks_kv *ks_wait_leader(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_kv, ks_wait(ks_leader(client, name), wait_ms, error));
}

KS_MUST_USE
static inline ks_leader_event *ks_wait_observe_next(ks_observer *observer, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_leader_event, ks_wait(ks_observe_next(observer), wait_ms, error));
}

KS_MUST_USE
static inline ks_job_details *ks_wait_job_list_details(ks_client *client, ks_bytes prefix, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_job_details, ks_wait(ks_job_list_details(client, prefix), wait_ms, error));
}

KS_MUST_USE
static inline ks_job_run *ks_wait_job_start_with(ks_client *client, ks_bytes name, const ks_job_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_job_run, ks_wait(ks_job_start_with(client, name, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_job_run *ks_wait_job_start(ks_client *client, ks_bytes name, int64_t every_ms, bool retry, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_job_run, ks_wait(ks_job_start(client, name, every_ms, retry), wait_ms, error));
}

KS_MUST_USE
static inline ks_job_run *ks_wait_job_start_tick(ks_client *client, ks_bytes name, int64_t every_ms, bool retry, const ks_tick *tick, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_job_run, ks_wait(ks_job_start_tick(client, name, every_ms, retry, tick), wait_ms, error));
}

static inline bool ks_wait_job_finish(ks_job_run *run, int32_t exit_code, ks_bytes output, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_job_finish(run, exit_code, output), wait_ms, error);
}

KS_MUST_USE
static inline int64_t *ks_wait_job_run_lost(ks_job_run *run, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_job_run_lost(run), wait_ms, error));
}

KS_MUST_USE
static inline ks_jobs *ks_wait_job_list(ks_client *client, ks_bytes prefix, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_jobs, ks_wait(ks_job_list(client, prefix), wait_ms, error));
}

KS_MUST_USE
static inline ks_range_result *ks_wait_range(ks_client *client, ks_keys keys, const ks_range_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_range_result, ks_wait(ks_range(client, keys, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_put_result *ks_wait_put(ks_client *client, ks_bytes key, ks_bytes value, const ks_put_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_put_result, ks_wait(ks_put(client, key, value, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_put_result *ks_wait_put_if(ks_client *client, ks_bytes key, ks_bytes value, int64_t mod_revision, const ks_put_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_put_result, ks_wait(ks_put_if(client, key, value, mod_revision, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_delete_result *ks_wait_delete(ks_client *client, ks_keys keys, const ks_delete_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_delete_result, ks_wait(ks_delete(client, keys, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_delete_result *ks_wait_delete_if(ks_client *client, ks_keys keys, int64_t mod_revision, const ks_delete_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_delete_result, ks_wait(ks_delete_if(client, keys, mod_revision, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_kv *ks_wait_get(ks_client *client, ks_bytes key, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_kv, ks_wait(ks_get(client, key), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_compact(ks_client *client, int64_t revision, bool physical, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_compact(client, revision, physical), wait_ms, error));
}

KS_MUST_USE
static inline ks_kvs *ks_wait_scan_next(ks_scanner *scanner, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_kvs, ks_wait(ks_scan_next(scanner), wait_ms, error));
}

KS_MUST_USE
static inline ks_lease *ks_wait_lease_grant(ks_client *client, int64_t ttl_ms, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_lease, ks_wait(ks_lease_grant(client, ttl_ms), wait_ms, error));
}

KS_MUST_USE
static inline ks_lease *ks_wait_lease_grant_with_id(ks_client *client, int64_t ttl_ms, int64_t lease, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_lease, ks_wait(ks_lease_grant_with_id(client, ttl_ms, lease), wait_ms, error));
}

KS_MUST_USE
static inline ks_lease_status *ks_wait_lease_time_to_live(ks_client *client, int64_t lease, bool keys, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_lease_status, ks_wait(ks_lease_time_to_live(client, lease, keys), wait_ms, error));
}

KS_MUST_USE
static inline ks_leases *ks_wait_lease_list(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_leases, ks_wait(ks_lease_list(client), wait_ms, error));
}

KS_MUST_USE
static inline int64_t *ks_wait_lease_keep_alive(ks_client *client, int64_t lease, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_lease_keep_alive(client, lease), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_lease_revoke(ks_client *client, int64_t lease, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_lease_revoke(client, lease), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_lock(client, name, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_try_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_try_lock(client, name, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_read_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_read_lock(client, name, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_try_read_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_try_read_lock(client, name, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_write_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_write_lock(client, name, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_try_write_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_try_write_lock(client, name, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_acquire(ks_client *client, ks_bytes name, int64_t permits, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_acquire(client, name, permits, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_try_acquire(ks_client *client, ks_bytes name, int64_t permits, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_try_acquire(client, name, permits, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_put_result *ks_wait_guard_put(ks_guard *guard, ks_bytes key, ks_bytes value, const ks_put_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_put_result, ks_wait(ks_guard_put(guard, key, value, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_txn_result *ks_wait_guard_txn(ks_guard *guard, const ks_txn *txn, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_txn_result, ks_wait(ks_guard_txn(guard, txn), wait_ms, error));
}

static inline bool ks_wait_unlock(ks_guard *guard, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_unlock(guard), wait_ms, error);
}

KS_MUST_USE
static inline int64_t *ks_wait_guard_lost(ks_guard *guard, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_guard_lost(guard), wait_ms, error));
}

KS_MUST_USE
static inline ks_locks *ks_wait_lock_list(ks_client *client, ks_bytes prefix, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_locks, ks_wait(ks_lock_list(client, prefix), wait_ms, error));
}

KS_MUST_USE
static inline ks_status *ks_wait_member_status(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_status, ks_wait(ks_member_status(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_defragment(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_defragment(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_hash_result *ks_wait_hash(ks_client *client, int64_t revision, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_hash_result, ks_wait(ks_hash(client, revision), wait_ms, error));
}

KS_MUST_USE
static inline ks_alarm_list *ks_wait_alarms(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_alarm_list, ks_wait(ks_alarms(client), wait_ms, error));
}

KS_MUST_USE
static inline ks_alarm_list *ks_wait_disarm(ks_client *client, uint64_t member_id, int kind, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_alarm_list, ks_wait(ks_disarm(client, member_id, kind), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_move_leader(ks_client *client, uint64_t target, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_move_leader(client, target), wait_ms, error));
}

KS_MUST_USE
static inline ks_snapshot *ks_wait_save_snapshot(ks_client *client, const char *path, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_snapshot, ks_wait(ks_save_snapshot(client, path), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_claim(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_claim(client, name, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_guard *ks_wait_claim_limited(ks_client *client, ks_bytes name, int64_t max_attempts, ks_bytes dead_letter, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_claim_limited(client, name, max_attempts, dead_letter, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_bytes *ks_wait_dequeue(ks_client *client, ks_bytes name, int64_t timeout_ms, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_bytes, ks_wait(ks_dequeue(client, name, timeout_ms), wait_ms, error));
}

static inline bool ks_wait_barrier_wait_for(ks_client *client, ks_bytes name, int64_t timeout_ms, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_barrier_wait_for(client, name, timeout_ms), wait_ms, error);
}

static inline bool ks_wait_ack(ks_guard *guard, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_ack(guard), wait_ms, error);
}

static inline bool ks_wait_retry(ks_guard *guard, int64_t delay_ms, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_retry(guard, delay_ms), wait_ms, error);
}

KS_MUST_USE
static inline int64_t *ks_wait_item_count(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_item_count(client, name), wait_ms, error));
}

static inline bool ks_wait_enqueue(ks_client *client, ks_bytes name, ks_bytes item, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_enqueue(client, name, item), wait_ms, error);
}

KS_MUST_USE
static inline int64_t *ks_wait_barrier_hold(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_barrier_hold(client, name), wait_ms, error));
}

KS_MUST_USE
static inline int64_t *ks_wait_barrier_release(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_barrier_release(client, name), wait_ms, error));
}

static inline bool ks_wait_barrier_wait(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_barrier_wait(client, name), wait_ms, error);
}

KS_MUST_USE
static inline ks_registration *ks_wait_register(ks_client *client, ks_bytes service, const char *address, const char *metadata, int64_t ttl_ms, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_registration, ks_wait(ks_register(client, service, address, metadata, ttl_ms), wait_ms, error));
}

KS_MUST_USE
static inline ks_registration *ks_wait_register_checked(ks_client *client, ks_bytes service, const char *address, const char *metadata, int64_t ttl_ms, const ks_check *check, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_registration, ks_wait(ks_register_checked(client, service, address, metadata, ttl_ms, check), wait_ms, error));
}

KS_MUST_USE
static inline ks_registration_status *ks_wait_registration_changed(ks_registration *registration, const ks_registration_status *seen, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_registration_status, ks_wait(ks_registration_changed(registration, seen), wait_ms, error));
}

KS_MUST_USE
static inline int64_t *ks_wait_registration_state_changed(ks_registration *registration, int32_t seen, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_registration_state_changed(registration, seen), wait_ms, error));
}

static inline bool ks_wait_withdraw(ks_registration *registration, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_withdraw(registration), wait_ms, error);
}

static inline bool ks_wait_drain(ks_registration *registration, int64_t drain_ms, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_drain(registration, drain_ms), wait_ms, error);
}

KS_MUST_USE
static inline ks_resolver *ks_wait_resolve(ks_client *client, ks_bytes service, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_resolver, ks_wait(ks_resolve(client, service), wait_ms, error));
}

KS_MUST_USE
static inline ks_resolver *ks_wait_resolve_with(ks_client *client, ks_bytes service, const ks_resolve_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_resolver, ks_wait(ks_resolve_with(client, service, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_service_endpoints *ks_wait_resolver_changed(ks_resolver *resolver, const ks_service_endpoints *seen, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_service_endpoints, ks_wait(ks_resolver_changed(resolver, seen), wait_ms, error));
}

KS_MUST_USE
static inline int64_t *ks_wait_resolver_sync(ks_resolver *resolver, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_resolver_sync(resolver), wait_ms, error));
}

KS_MUST_USE
static inline ks_services *ks_wait_service_list(ks_client *client, ks_bytes prefix, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_services, ks_wait(ks_service_list(client, prefix), wait_ms, error));
}

KS_MUST_USE
static inline ks_session *ks_wait_session_open(ks_client *client, int64_t ttl_ms, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_session, ks_wait(ks_session_open(client, ttl_ms), wait_ms, error));
}

KS_MUST_USE
static inline int64_t *ks_wait_session_lost(ks_session *session, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_session_lost(session), wait_ms, error));
}

KS_MUST_USE
static inline ks_put_result *ks_wait_session_put(ks_session *session, ks_bytes key, ks_bytes value, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_put_result, ks_wait(ks_session_put(session, key, value), wait_ms, error));
}

static inline bool ks_wait_session_close(ks_session *session, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_session_close(session), wait_ms, error);
}

KS_MUST_USE
static inline ks_stm_run *ks_wait_stm_begin(ks_stm *stm, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_stm_run, ks_wait(ks_stm_begin(stm), wait_ms, error));
}

KS_MUST_USE
static inline ks_bytes *ks_wait_stm_get(ks_stm_run *run, ks_bytes key, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_bytes, ks_wait(ks_stm_get(run, key), wait_ms, error));
}

KS_MUST_USE
static inline ks_pairs *ks_wait_stm_range(ks_stm_run *run, ks_keys keys, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_pairs, ks_wait(ks_stm_range(run, keys), wait_ms, error));
}

KS_MUST_USE
static inline int64_t *ks_wait_stm_commit(ks_stm_run *run, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_stm_commit(run), wait_ms, error));
}

KS_MUST_USE
static inline ks_txn_result *ks_wait_txn_run(ks_client *client, const ks_txn *txn, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_txn_result, ks_wait(ks_txn_run(client, txn), wait_ms, error));
}

KS_MUST_USE
static inline ks_header *ks_wait_update_write(ks_update *update, ks_bytes value, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_update_write(update, value), wait_ms, error));
}

KS_MUST_USE
static inline ks_kv *ks_wait_update_read(ks_update *update, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_kv, ks_wait(ks_update_read(update), wait_ms, error));
}

KS_MUST_USE
static inline ks_watcher *ks_wait_watch(ks_client *client, ks_keys keys, const ks_watch_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_watcher, ks_wait(ks_watch(client, keys, options), wait_ms, error));
}

KS_MUST_USE
static inline ks_notices *ks_wait_watch_next(ks_watcher *watcher, size_t max, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_notices, ks_wait(ks_watch_next(watcher, max), wait_ms, error));
}

KS_MUST_USE
static inline int64_t *ks_wait_watch_request_progress(ks_watcher *watcher, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_watch_request_progress(watcher), wait_ms, error));
}

#undef KS_CAST
#undef KS_NULL

#endif  /* KEYSTEAD_WAIT_H */
