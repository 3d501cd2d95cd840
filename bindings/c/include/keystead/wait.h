/* Waits with typed results: ks_wait_NAME(ARGUMENTS, wait_ms, error) is ks_wait(ks_NAME(ARGUMENTS), wait_ms, error). For a call without a result
 * it returns whether the call succeeded. Include keystead.h instead of this file. */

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

/** Runs a call like ks_wait, frees its result, and returns whether it succeeded. */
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

/**
 * Enables authentication. There must be a user `root` with the role `root`. Result: a `ks_header`.
 *
 * Runs `ks_auth_enable` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_auth_enable(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_auth_enable(client), wait_ms, error));
}

/**
 * Disables authentication. Result: a `ks_header`.
 *
 * Runs `ks_auth_disable` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_auth_disable(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_auth_disable(client), wait_ms, error));
}

/**
 * Reads whether authentication is on. Result: a `ks_auth_state`.
 *
 * Runs `ks_auth_status` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_auth_state *ks_wait_auth_status(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_auth_state, ks_wait(ks_auth_status(client), wait_ms, error));
}

/**
 * Adds a user. Without a password (NULL) it can log in only with a TLS certificate. Result: a `ks_header`.
 *
 * Runs `ks_user_add` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_user_add(ks_client *client, const char *name, const char *password, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_add(client, name, password), wait_ms, error));
}

/**
 * Deletes a user. Result: a `ks_header`.
 *
 * Runs `ks_user_delete` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_user_delete(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_delete(client, name), wait_ms, error));
}

/**
 * Reads the roles of a user. Result: a `ks_texts`.
 *
 * Runs `ks_user_roles` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_texts *ks_wait_user_roles(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_texts, ks_wait(ks_user_roles(client, name), wait_ms, error));
}

/**
 * Lists the users. Result: a `ks_texts`.
 *
 * Runs `ks_user_list` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_texts *ks_wait_user_list(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_texts, ks_wait(ks_user_list(client), wait_ms, error));
}

/**
 * Changes the password of a user. Result: a `ks_header`.
 *
 * Runs `ks_user_change_password` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_user_change_password(ks_client *client, const char *name, const char *password, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_change_password(client, name, password), wait_ms, error));
}

/**
 * Grants a role to a user. Result: a `ks_header`.
 *
 * Runs `ks_user_grant_role` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_user_grant_role(ks_client *client, const char *name, const char *role, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_grant_role(client, name, role), wait_ms, error));
}

/**
 * Revokes a role from a user. Result: a `ks_header`.
 *
 * Runs `ks_user_revoke_role` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_user_revoke_role(ks_client *client, const char *name, const char *role, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_user_revoke_role(client, name, role), wait_ms, error));
}

/**
 * Adds a role. Result: a `ks_header`.
 *
 * Runs `ks_role_add` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_role_add(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_role_add(client, name), wait_ms, error));
}

/**
 * Deletes a role. Result: a `ks_header`.
 *
 * Runs `ks_role_delete` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_role_delete(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_role_delete(client, name), wait_ms, error));
}

/**
 * Reads the permissions of a role. Result: a `ks_permissions`.
 *
 * Runs `ks_role_permissions` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_permissions *ks_wait_role_permissions(ks_client *client, const char *name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_permissions, ks_wait(ks_role_permissions(client, name), wait_ms, error));
}

/**
 * Lists the roles. Result: a `ks_texts`.
 *
 * Runs `ks_role_list` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_texts *ks_wait_role_list(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_texts, ks_wait(ks_role_list(client), wait_ms, error));
}

/**
 * Grants a role access to keys; `access` is a `ks_access`. Result: a `ks_header`.
 *
 * Runs `ks_role_grant` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_role_grant(ks_client *client, const char *role, int access, ks_keys keys, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_role_grant(client, role, access, keys), wait_ms, error));
}

/**
 * Revokes the permission for exactly these keys from a role. Result: a `ks_header`.
 *
 * Runs `ks_role_revoke` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_role_revoke(ks_client *client, const char *role, ks_keys keys, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_role_revoke(client, role, keys), wait_ms, error));
}

/**
 * Creates a cache. Result: a `ks_cache`, which has all keys. A cache of more than `max_bytes` fails; 0 stands for the default.
 *
 * Runs `ks_cache_open` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_cache *ks_wait_cache_open(ks_client *client, ks_keys keys, size_t max_bytes, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_cache, ks_wait(ks_cache_open(client, keys, max_bytes), wait_ms, error));
}

/**
 * Waits until the cache has every write that completed before this call. Result: an `int64_t` with its revision.
 *
 * Runs `ks_cache_sync` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_cache_sync(ks_cache *cache, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_cache_sync(cache), wait_ms, error));
}

/**
 * Waits until the cache has every write up to `revision`. No result.
 *
 * Runs `ks_cache_reach` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_cache_reach(ks_cache *cache, int64_t revision, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_cache_reach(cache, revision), wait_ms, error);
}

/**
 * Waits for the next notices of a subscription and returns at most `max`. Result: a `ks_cache_notices`, or NULL without an error after
 * `ks_subscription_cancel`. A timeout or a cancellation loses no notice.
 *
 * Runs `ks_subscription_next` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_cache_notices *ks_wait_subscription_next(ks_subscription *subscription, size_t max, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_cache_notices, ks_wait(ks_subscription_next(subscription, max), wait_ms, error));
}

/**
 * Creates a client. Result: a `ks_client`.
 *
 * `endpoints` are URLs with commas between them, such as `http://127.0.0.1:2379`. NULL stands for the `ETCDCTL_*` variables. `options` may be
 * NULL.
 *
 * Runs `ks_connect` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_client *ks_wait_connect(const char *endpoints, const ks_connect_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_client, ks_wait(ks_connect(endpoints, options), wait_ms, error));
}

/**
 * Checks that the cluster serves this client now, for a readiness probe: one authenticated request that needs a quorum, but no permission.
 * No result. Fails with the cause after `timeout_ms` at most, so wait for it with -1.
 *
 * Runs `ks_ready` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_ready(ks_client *client, int64_t timeout_ms, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_ready(client, timeout_ms), wait_ms, error);
}

/**
 * A client of one endpoint only, with the same options. Result: a `ks_client`.
 *
 * Runs `ks_at` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_client *ks_wait_at(ks_client *client, const char *endpoint, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_client, ks_wait(ks_at(client, endpoint), wait_ms, error));
}

/**
 * Closes the client, also for its other handles, and releases its sessions and locks, which takes one second at most. Later calls fail with
 * `KS_ERROR_KIND_CLOSED`. The handles must still be freed. No result.
 *
 * Runs `ks_close` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_close(ks_client *client, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_close(client), wait_ms, error);
}

/**
 * Reads the members' client URLs from the cluster and uses them as endpoints from now on. Result: a `ks_texts` with them.
 *
 * Runs `ks_sync_endpoints` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_texts *ks_wait_sync_endpoints(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_texts, ks_wait(ks_sync_endpoints(client), wait_ms, error));
}

/**
 * Lists the members. With `linearizable` a quorum confirms the list; otherwise one member says what it knows. Result: a `ks_members`.
 *
 * Runs `ks_member_list` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_members *ks_wait_member_list(ks_client *client, bool linearizable, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_members, ks_wait(ks_member_list(client, linearizable), wait_ms, error));
}

/**
 * Adds a member with `len` peer URLs; a learner has no vote. Result: a `ks_member`.
 *
 * Runs `ks_member_add` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_member *ks_wait_member_add(ks_client *client, const char *const *peer_urls, size_t len, bool is_learner, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_member, ks_wait(ks_member_add(client, peer_urls, len, is_learner), wait_ms, error));
}

/**
 * Changes the `len` URLs at which the other members reach a member. Result: a `ks_members`.
 *
 * Runs `ks_member_update` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_members *ks_wait_member_update(ks_client *client, uint64_t id, const char *const *peer_urls, size_t len, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_members, ks_wait(ks_member_update(client, id, peer_urls, len), wait_ms, error));
}

/**
 * Removes a member. Result: a `ks_members` with those that are left.
 *
 * Runs `ks_member_remove` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_members *ks_wait_member_remove(ks_client *client, uint64_t id, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_members, ks_wait(ks_member_remove(client, id), wait_ms, error));
}

/**
 * Promotes a learner to a voting member. Result: a `ks_members`.
 *
 * Runs `ks_member_promote` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_members *ks_wait_member_promote(ks_client *client, uint64_t id, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_members, ks_wait(ks_member_promote(client, id), wait_ms, error));
}

/**
 * Campaigns in an election and waits until this candidate leads. `value` is what observers see. `options` may be NULL. Result: a `ks_guard`,
 * whose fencing token is the term. `ks_unlock` resigns. Go's `concurrency.Election` uses the same elections.
 *
 * Runs `ks_campaign` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_campaign(ks_client *client, ks_bytes name, ks_bytes value, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_campaign(client, name, value, options), wait_ms, error));
}

/**
 * Changes the value that observers of the election see. No result.
 *
 * Runs `ks_proclaim` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_proclaim(ks_guard *guard, ks_bytes value, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_proclaim(guard, value), wait_ms, error);
}

/**
 * Reads who leads: the leader's key with its value. Result: a `ks_kv`, or NULL without an error if there is no leader.
 *
 * Runs `ks_leader` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_kv *ks_wait_leader(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_kv, ks_wait(ks_leader(client, name), wait_ms, error));
}

/**
 * Waits for the next change of leader or value; the first call returns the current leader. Result: a `ks_leader_event`. A timeout or a
 * cancellation loses no change.
 *
 * Runs `ks_observe_next` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_leader_event *ks_wait_observe_next(ks_observer *observer, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_leader_event, ks_wait(ks_observe_next(observer), wait_ms, error));
}

/**
 * Like `ks_job_list`, with the schedules and the skipped times. Result: a `ks_job_details`.
 *
 * Runs `ks_job_list_details` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_job_details *ks_wait_job_list_details(ks_client *client, ks_bytes prefix, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_job_details, ks_wait(ks_job_list_details(client, prefix), wait_ms, error));
}

/**
 * Starts the run that is due, unless it has run or is running. Result: a `ks_job_run`, or NULL without an error.
 *
 * The call waits for the runs of earlier ticks and through an outage: for the time between this tick and the next, plus 70 s. Then it fails,
 * and the tick is skipped. With `retry` it also waits for a run of the same tick, and takes over if that fails or dies.
 *
 * Runs `ks_job_start_with` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_job_run *ks_wait_job_start_with(ks_client *client, ks_bytes name, const ks_job_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_job_run, ks_wait(ks_job_start_with(client, name, options), wait_ms, error));
}

/**
 * Starts a job, unless it runs already or has run in this period. Result: a `ks_job_run`, or NULL without an error.
 *
 * A period begins with a run and lasts for `every_ms`, at least a second. If it ends soon, the call waits for that, for five minutes at most.
 * With `retry`, a run that failed or died does not count.
 *
 * Runs `ks_job_start` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_job_run *ks_wait_job_start(ks_client *client, ks_bytes name, int64_t every_ms, bool retry, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_job_run, ks_wait(ks_job_start(client, name, every_ms, retry), wait_ms, error));
}

/**
 * Starts the run of a tick of a job with a period, as `ks_job_start_with` does. Result: a `ks_job_run`, or NULL without an error.
 *
 * `tick` may be NULL, for the tick that is due by this host's clock.
 *
 * Runs `ks_job_start_tick` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_job_run *ks_wait_job_start_tick(ks_client *client, ks_bytes name, int64_t every_ms, bool retry, const ks_tick *tick, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_job_run, ks_wait(ks_job_start_tick(client, name, every_ms, retry, tick), wait_ms, error));
}

/**
 * Records the result of a run: the exit code, 0 for success, and the last 4 KiB of `output`. The handle must still be freed. No result.
 *
 * Runs `ks_job_finish` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_job_finish(ks_job_run *run, int32_t exit_code, ks_bytes output, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_job_finish(run, exit_code, output), wait_ms, error);
}

/**
 * Waits until the run is lost or finished. After a loss another process may start the job, so stop its work. Result: an `int64_t` with a
 * `ks_loss`.
 *
 * Runs `ks_job_run_lost` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_job_run_lost(ks_job_run *run, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_job_run_lost(run), wait_ms, error));
}

/**
 * Lists the jobs whose names begin with `prefix`, with their last runs. Result: a `ks_jobs`.
 *
 * Runs `ks_job_list` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_jobs *ks_wait_job_list(ks_client *client, ks_bytes prefix, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_jobs, ks_wait(ks_job_list(client, prefix), wait_ms, error));
}

/**
 * Reads a range of keys, all at one revision. `options` may be NULL. Result: a `ks_range_result`.
 *
 * Runs `ks_range` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_range_result *ks_wait_range(ks_client *client, ks_keys keys, const ks_range_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_range_result, ks_wait(ks_range(client, keys, options), wait_ms, error));
}

/**
 * Writes one key. `options` may be NULL. Result: a `ks_put_result`.
 *
 * If a condition of the options does not hold, nothing is written, and the error is `KS_ERROR_KIND_COMPARE_FAILED` with the current key.
 *
 * Runs `ks_put` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_put_result *ks_wait_put(ks_client *client, ks_bytes key, ks_bytes value, const ks_put_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_put_result, ks_wait(ks_put(client, key, value, options), wait_ms, error));
}

/**
 * Writes one key if its last write was at `mod_revision`; 0 means that the key must not exist. `options` must have no condition. Otherwise like
 * `ks_put`.
 *
 * Runs `ks_put_if` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_put_result *ks_wait_put_if(ks_client *client, ks_bytes key, ks_bytes value, int64_t mod_revision, const ks_put_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_put_result, ks_wait(ks_put_if(client, key, value, mod_revision, options), wait_ms, error));
}

/**
 * Deletes keys. `options` may be NULL. Result: a `ks_delete_result`.
 *
 * If a condition of the options does not hold, nothing is deleted, and the error is `KS_ERROR_KIND_COMPARE_FAILED` with the current key.
 *
 * Runs `ks_delete` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_delete_result *ks_wait_delete(ks_client *client, ks_keys keys, const ks_delete_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_delete_result, ks_wait(ks_delete(client, keys, options), wait_ms, error));
}

/**
 * Deletes one key if its last write was at `mod_revision`; with 0 it never deletes anything. `options` must have no condition. Otherwise like
 * `ks_delete`.
 *
 * Runs `ks_delete_if` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_delete_result *ks_wait_delete_if(ks_client *client, ks_keys keys, int64_t mod_revision, const ks_delete_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_delete_result, ks_wait(ks_delete_if(client, keys, mod_revision, options), wait_ms, error));
}

/**
 * Reads one key. Result: a `ks_kv`, or NULL without an error if the key does not exist.
 *
 * Runs `ks_get` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_kv *ks_wait_get(ks_client *client, ks_bytes key, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_kv, ks_wait(ks_get(client, key), wait_ms, error));
}

/**
 * Compacts the history before `revision`. With `physical` the call waits until the space is free. Result: a `ks_header`.
 *
 * Runs `ks_compact` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_compact(ks_client *client, int64_t revision, bool physical, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_compact(client, revision, physical), wait_ms, error));
}

/**
 * Reads the next page. Result: a `ks_kvs`, or NULL without an error after the last page.
 *
 * Runs `ks_scan_next` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_kvs *ks_wait_scan_next(ks_scanner *scanner, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_kvs, ks_wait(ks_scan_next(scanner), wait_ms, error));
}

/**
 * Grants a lease of `ttl_ms`, at least a second. It expires unless `ks_lease_keep_alive` renews it; `ks_session_open` does that by itself.
 * Result: a `ks_lease`.
 *
 * Runs `ks_lease_grant` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_lease *ks_wait_lease_grant(ks_client *client, int64_t ttl_ms, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_lease, ks_wait(ks_lease_grant(client, ttl_ms), wait_ms, error));
}

/**
 * Like `ks_lease_grant`, with an id that the application chooses; 0 lets the server choose. Result: a `ks_lease`. Fails with
 * `KS_ERROR_KIND_FAILED_PRECONDITION` if that lease exists.
 *
 * Runs `ks_lease_grant_with_id` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_lease *ks_wait_lease_grant_with_id(ks_client *client, int64_t ttl_ms, int64_t lease, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_lease, ks_wait(ks_lease_grant_with_id(client, ttl_ms, lease), wait_ms, error));
}

/**
 * Reads the remaining time of a lease, and with `keys` the keys that are attached to it. Result: a `ks_lease_status`.
 *
 * Runs `ks_lease_time_to_live` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_lease_status *ks_wait_lease_time_to_live(ks_client *client, int64_t lease, bool keys, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_lease_status, ks_wait(ks_lease_time_to_live(client, lease, keys), wait_ms, error));
}

/**
 * Lists all leases. Result: a `ks_leases`.
 *
 * Runs `ks_lease_list` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_leases *ks_wait_lease_list(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_leases, ks_wait(ks_lease_list(client), wait_ms, error));
}

/**
 * Renews a lease once. Result: an `int64_t` with its remaining time in milliseconds.
 *
 * Runs `ks_lease_keep_alive` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_lease_keep_alive(ks_client *client, int64_t lease, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_lease_keep_alive(client, lease), wait_ms, error));
}

/**
 * Revokes a lease and deletes the keys that are attached to it. Result: a `ks_header`.
 *
 * Runs `ks_lease_revoke` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_lease_revoke(ks_client *client, int64_t lease, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_lease_revoke(client, lease), wait_ms, error));
}

/**
 * Waits for a lock and takes it. `options` may be NULL. Result: a `ks_guard`. Go's `concurrency.Mutex` uses the same locks.
 *
 * Errors:
 * - `KS_ERROR_KIND_LOCK_TIMEOUT`: the lock was still held after `timeout_ms`, or with `no_wait`.
 * - `KS_ERROR_KIND_UNAVAILABLE`: the cluster did not respond in time.
 * - `KS_ERROR_KIND_LOCK_LOST`: the caller's key was deleted while it waited.
 * - `KS_ERROR_KIND_LEASE_NOT_FOUND`: the caller's lease was revoked, or `session` was lost.
 *
 * Runs `ks_lock` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_lock(client, name, options), wait_ms, error));
}

/**
 * Takes a lock if it is free. Result: a `ks_guard`, or NULL without an error.
 *
 * Runs `ks_try_lock` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_try_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_try_lock(client, name, options), wait_ms, error));
}

/**
 * Takes a reader-writer lock for reading, which other readers may do at the same time. Otherwise like `ks_lock`.
 *
 * Runs `ks_read_lock` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_read_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_read_lock(client, name, options), wait_ms, error));
}

/**
 * Takes a reader-writer lock for reading if no writer holds it. Otherwise like `ks_try_lock`.
 *
 * Runs `ks_try_read_lock` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_try_read_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_try_read_lock(client, name, options), wait_ms, error));
}

/**
 * Takes a reader-writer lock for writing. Otherwise like `ks_lock`.
 *
 * Runs `ks_write_lock` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_write_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_write_lock(client, name, options), wait_ms, error));
}

/**
 * Takes a reader-writer lock for writing if it is free. Otherwise like `ks_try_lock`.
 *
 * Runs `ks_try_write_lock` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_try_write_lock(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_try_write_lock(client, name, options), wait_ms, error));
}

/**
 * Takes one of the `permits` of a semaphore. All its users must give the same number. Otherwise like `ks_lock`.
 *
 * Runs `ks_acquire` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_acquire(ks_client *client, ks_bytes name, int64_t permits, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_acquire(client, name, permits, options), wait_ms, error));
}

/**
 * Takes a permit of a semaphore if one is free. Otherwise like `ks_try_lock`.
 *
 * Runs `ks_try_acquire` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_try_acquire(ks_client *client, ks_bytes name, int64_t permits, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_try_acquire(client, name, permits, options), wait_ms, error));
}

/**
 * Writes one key if the lock is still held, which the server checks in the same step. `options` may be NULL and must have no condition.
 * Result: a `ks_put_result`. Fails with `KS_ERROR_KIND_LOCK_LOST`, and writes nothing, if the lock is no longer held.
 *
 * Runs `ks_guard_put` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_put_result *ks_wait_guard_put(ks_guard *guard, ks_bytes key, ks_bytes value, const ks_put_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_put_result, ks_wait(ks_guard_put(guard, key, value, options), wait_ms, error));
}

/**
 * Runs a transaction if the lock is still held, which the server checks in the same step. `once` has no effect. Result: a `ks_txn_result`.
 * Fails with `KS_ERROR_KIND_LOCK_LOST`, and runs neither branch, if the lock is no longer held.
 *
 * Runs `ks_guard_txn` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_txn_result *ks_wait_guard_txn(ks_guard *guard, const ks_txn *txn, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_txn_result, ks_wait(ks_guard_txn(guard, txn), wait_ms, error));
}

/**
 * Releases a lock or a permit, or resigns a leadership. The handle must still be freed. No result. Releasing it again does nothing.
 *
 * Runs `ks_unlock` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_unlock(ks_guard *guard, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_unlock(guard), wait_ms, error);
}

/**
 * Waits until the lock is lost or released. Result: an `int64_t` with a `ks_loss`.
 *
 * Runs `ks_guard_lost` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_guard_lost(ks_guard *guard, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_guard_lost(guard), wait_ms, error));
}

/**
 * Lists the held locks whose names begin with `prefix`, with the clients that hold them and wait for them. Result: a `ks_locks`.
 *
 * Runs `ks_lock_list` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_locks *ks_wait_lock_list(ks_client *client, ks_bytes prefix, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_locks, ks_wait(ks_lock_list(client, prefix), wait_ms, error));
}

/**
 * Reads the status of the member that responds. Result: a `ks_status`.
 *
 * Runs `ks_member_status` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_status *ks_wait_member_status(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_status, ks_wait(ks_member_status(client), wait_ms, error));
}

/**
 * Returns the unused space of a member's store to the file system. Result: a `ks_header`.
 *
 * Runs `ks_defragment` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_defragment(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_defragment(client), wait_ms, error));
}

/**
 * Computes the hash of a member's keys up to `revision`; 0 stands for the newest. Result: a `ks_hash_result`.
 *
 * Runs `ks_hash` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_hash_result *ks_wait_hash(ks_client *client, int64_t revision, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_hash_result, ks_wait(ks_hash(client, revision), wait_ms, error));
}

/**
 * Lists the active alarms of all members. Result: a `ks_alarm_list`.
 *
 * Runs `ks_alarms` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_alarm_list *ks_wait_alarms(ks_client *client, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_alarm_list, ks_wait(ks_alarms(client), wait_ms, error));
}

/**
 * Clears an alarm; `kind` is a `ks_alarm_kind`. Result: a `ks_alarm_list` with the cleared ones.
 *
 * Runs `ks_disarm` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_alarm_list *ks_wait_disarm(ks_client *client, uint64_t member_id, int kind, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_alarm_list, ks_wait(ks_disarm(client, member_id, kind), wait_ms, error));
}

/**
 * Transfers the Raft leadership to the member `target`. The leader must respond: see `ks_at`. Result: a `ks_header`.
 *
 * Runs `ks_move_leader` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_move_leader(ks_client *client, uint64_t target, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_move_leader(client, target), wait_ms, error));
}

/**
 * Saves a snapshot of a member to a file. Result: a `ks_snapshot`. After a failure there is no file.
 *
 * Runs `ks_save_snapshot` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_snapshot *ks_wait_save_snapshot(ks_client *client, const char *path, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_snapshot, ks_wait(ks_save_snapshot(client, path), wait_ms, error));
}

/**
 * Claims the first unclaimed item of a queue, and waits for one if necessary. `options` may be NULL. Result: a `ks_guard`, for
 * `ks_claimed_item` and `ks_ack`. The item returns to the queue if the guard is released or lost before that.
 *
 * After the timeout in `options`, the call fails as `ks_dequeue` does.
 *
 * Runs `ks_claim` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_claim(ks_client *client, ks_bytes name, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_claim(client, name, options), wait_ms, error));
}

/**
 * Like `ks_claim`, but after `max_attempts` deliveries an item moves to the queue named `dead_letter`. An empty name stands for the
 * default, which is `queues/#dead/jobs` for `queues/jobs`. Result: a `ks_guard`.
 *
 * Runs `ks_claim_limited` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_guard *ks_wait_claim_limited(ks_client *client, ks_bytes name, int64_t max_attempts, ks_bytes dead_letter, const ks_lock_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_guard, ks_wait(ks_claim_limited(client, name, max_attempts, dead_letter, options), wait_ms, error));
}

/**
 * Removes the first unclaimed item of a queue, and waits up to `timeout_ms` if there is none; less than 0 means without a limit.
 * Result: a `ks_bytes`.
 *
 * After `timeout_ms` the call fails with `KS_ERROR_KIND_DEADLINE_EXCEEDED` if the queue is empty, and with `KS_ERROR_KIND_UNAVAILABLE` if the
 * cluster did not respond. A timeout or a cancellation loses no item if the client stays open and reaches the cluster again.
 * A claim has no such condition.
 *
 * Runs `ks_dequeue` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_bytes *ks_wait_dequeue(ks_client *client, ks_bytes name, int64_t timeout_ms, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_bytes, ks_wait(ks_dequeue(client, name, timeout_ms), wait_ms, error));
}

/**
 * Waits up to `timeout_ms` until a barrier is released. No result. After that time the call fails with `KS_ERROR_KIND_DEADLINE_EXCEEDED` if
 * the barrier is still held, and with `KS_ERROR_KIND_UNAVAILABLE` if the cluster did not respond.
 *
 * Runs `ks_barrier_wait_for` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_barrier_wait_for(ks_client *client, ks_bytes name, int64_t timeout_ms, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_barrier_wait_for(client, name, timeout_ms), wait_ms, error);
}

/**
 * Acknowledges a claimed item, which removes it from its queue. The handle must still be freed. No result. Fails with
 * `KS_ERROR_KIND_LOCK_LOST` if the claim was lost, so that another consumer may process the item.
 *
 * Runs `ks_ack` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_ack(ks_guard *guard, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_ack(guard), wait_ms, error);
}

/**
 * Ends a claim after a failed attempt. The item returns after at least `delay_ms`, or moves to the dead-letter queue if this was its last
 * attempt. The handle must still be freed. No result. Fails as `ks_ack` does.
 *
 * Runs `ks_retry` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_retry(ks_guard *guard, int64_t delay_ms, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_retry(guard, delay_ms), wait_ms, error);
}

/**
 * Counts the items of a queue in the store, including those that are claimed or wait for a retry. Result: an `int64_t`.
 *
 * Runs `ks_item_count` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_item_count(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_item_count(client, name), wait_ms, error));
}

/**
 * Adds an item to the end of a queue in the store. No result.
 *
 * Runs `ks_enqueue` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_enqueue(ks_client *client, ks_bytes name, ks_bytes item, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_enqueue(client, name, item), wait_ms, error);
}

/**
 * Closes a barrier, so that `ks_barrier_wait` waits. Result: an `int64_t`: 1 if it was open.
 *
 * Runs `ks_barrier_hold` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_barrier_hold(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_barrier_hold(client, name), wait_ms, error));
}

/**
 * Opens a barrier, so that all who wait continue. Result: an `int64_t`: 1 if it was closed.
 *
 * Runs `ks_barrier_release` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_barrier_release(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_barrier_release(client, name), wait_ms, error));
}

/**
 * Waits until a barrier is released, even if it is held again at once. No result. See also `ks_barrier_wait_for`.
 *
 * Runs `ks_barrier_wait` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_barrier_wait(ks_client *client, ks_bytes name, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_barrier_wait(client, name), wait_ms, error);
}

/**
 * Registers an endpoint of a service. Several processes may register the same address. Result: a `ks_registration`.
 *
 * `metadata` is JSON, or NULL. `ttl_ms` is how long the endpoint outlives a process that was killed; 0 stands for the default.
 *
 * Runs `ks_register` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_registration *ks_wait_register(ks_client *client, ks_bytes service, const char *address, const char *metadata, int64_t ttl_ms, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_registration, ks_wait(ks_register(client, service, address, metadata, ttl_ms), wait_ms, error));
}

/**
 * Registers an endpoint for as long as `check` passes. The call waits for the check's first run; if that fails, the registration begins as
 * `KS_ENDPOINT_STATE_FAILING`. Otherwise like `ks_register`.
 *
 * Runs `ks_register_checked` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_registration *ks_wait_register_checked(ks_client *client, ks_bytes service, const char *address, const char *metadata, int64_t ttl_ms, const ks_check *check, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_registration, ks_wait(ks_register_checked(client, service, address, metadata, ttl_ms, check), wait_ms, error));
}

/**
 * Waits until the status differs from `seen`. Result: a `ks_registration_status`.
 *
 * Runs `ks_registration_changed` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_registration_status *ks_wait_registration_changed(ks_registration *registration, const ks_registration_status *seen, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_registration_status, ks_wait(ks_registration_changed(registration, seen), wait_ms, error));
}

/**
 * Waits until the state differs from `seen`, a `ks_endpoint_state`. Result: an `int64_t` with the new one.
 *
 * Runs `ks_registration_state_changed` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_registration_state_changed(ks_registration *registration, int32_t seen, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_registration_state_changed(registration, seen), wait_ms, error));
}

/**
 * Ends a registration and its check. The address stays in the registry only if it has other registrations. The handle must still be freed. No result.
 *
 * Runs `ks_withdraw` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_withdraw(ks_registration *registration, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_withdraw(registration), wait_ms, error);
}

/**
 * Withdraws an endpoint and then waits for `drain_ms`, so that callers learn of it and finish their requests. Keep serving until the call has
 * ended. The handle must still be freed. No result.
 *
 * Runs `ks_drain` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_drain(ks_registration *registration, int64_t drain_ms, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_drain(registration, drain_ms), wait_ms, error);
}

/**
 * Follows the healthy endpoints of a service and of the services below it. Result: a `ks_resolver`, which knows them.
 *
 * Runs `ks_resolve` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_resolver *ks_wait_resolve(ks_client *client, ks_bytes service, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_resolver, ks_wait(ks_resolve(client, service), wait_ms, error));
}

/**
 * Takes options. Otherwise like `ks_resolve`.
 *
 * Runs `ks_resolve_with` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_resolver *ks_wait_resolve_with(ks_client *client, ks_bytes service, const ks_resolve_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_resolver, ks_wait(ks_resolve_with(client, service, options), wait_ms, error));
}

/**
 * Waits until the endpoints differ from `seen`, which `ks_resolver_endpoints` or this call returned; NULL stands for none. Result: a
 * `ks_service_endpoints`.
 *
 * Runs `ks_resolver_changed` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_service_endpoints *ks_wait_resolver_changed(ks_resolver *resolver, const ks_service_endpoints *seen, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_service_endpoints, ks_wait(ks_resolver_changed(resolver, seen), wait_ms, error));
}

/**
 * Waits until the resolver knows every registration that completed before this call. Result: an `int64_t` with its revision.
 *
 * Runs `ks_resolver_sync` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_resolver_sync(ks_resolver *resolver, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_resolver_sync(resolver), wait_ms, error));
}

/**
 * Lists the services whose names begin with `prefix`, with their healthy and their failing endpoints. Result: a `ks_services`.
 *
 * Runs `ks_service_list` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_services *ks_wait_service_list(ks_client *client, ks_bytes prefix, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_services, ks_wait(ks_service_list(client, prefix), wait_ms, error));
}

/**
 * Grants a lease of `ttl_ms`, at least a second, and keeps it alive. Result: a `ks_session`.
 *
 * Runs `ks_session_open` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_session *ks_wait_session_open(ks_client *client, int64_t ttl_ms, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_session, ks_wait(ks_session_open(client, ttl_ms), wait_ms, error));
}

/**
 * Waits until the session is lost. Result: an `int64_t` with a `ks_loss`.
 *
 * Runs `ks_session_lost` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_session_lost(ks_session *session, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_session_lost(session), wait_ms, error));
}

/**
 * Writes a key that is deleted when the session ends. Result: a `ks_put_result`.
 *
 * Runs `ks_session_put` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_put_result *ks_wait_session_put(ks_session *session, ks_bytes key, ks_bytes value, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_put_result, ks_wait(ks_session_put(session, key, value), wait_ms, error));
}

/**
 * Closes the session and deletes its keys. The handle must still be freed. No result.
 *
 * Runs `ks_session_close` and waits as `ks_wait` does. Returns whether it succeeded.
 */
static inline bool ks_wait_session_close(ks_session *session, int64_t wait_ms, ks_error **error) {
  return ks_succeeds(ks_session_close(session), wait_ms, error);
}

/**
 * Begins a run. Result: a `ks_stm_run`.
 *
 * Runs `ks_stm_begin` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_stm_run *ks_wait_stm_begin(ks_stm *stm, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_stm_run, ks_wait(ks_stm_begin(stm), wait_ms, error));
}

/**
 * Reads a key, including the run's own writes. Result: a `ks_bytes` with the value, or NULL without an error if the key does not exist.
 *
 * Runs `ks_stm_get` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_bytes *ks_wait_stm_get(ks_stm_run *run, ks_bytes key, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_bytes, ks_wait(ks_stm_get(run, key), wait_ms, error));
}

/**
 * Reads a range of keys, including the run's own writes. Result: a `ks_pairs`.
 *
 * Runs `ks_stm_range` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_pairs *ks_wait_stm_range(ks_stm_run *run, ks_keys keys, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_pairs, ks_wait(ks_stm_range(run, keys), wait_ms, error));
}

/**
 * Commits a run if nothing that it read has changed, and ends it. Result: an `int64_t`: 1 if it was committed; 0 if another run must begin.
 *
 * Runs `ks_stm_commit` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_stm_commit(ks_stm_run *run, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_stm_commit(run), wait_ms, error));
}

/**
 * Runs a transaction. Result: a `ks_txn_result`.
 *
 * Runs `ks_txn_run` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_txn_result *ks_wait_txn_run(ks_client *client, const ks_txn *txn, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_txn_result, ks_wait(ks_txn_run(client, txn), wait_ms, error));
}

/**
 * Writes the new value if the key is as it was read; NULL deletes the key. Result: a `ks_header`, or NULL without an error if another client
 * changed the key first.
 *
 * Runs `ks_update_write` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_header *ks_wait_update_write(ks_update *update, ks_bytes value, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_header, ks_wait(ks_update_write(update, value), wait_ms, error));
}

/**
 * Reads the key. Result: a `ks_kv`, or NULL without an error if it does not exist.
 *
 * Runs `ks_update_read` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_kv *ks_wait_update_read(ks_update *update, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_kv, ks_wait(ks_update_read(update), wait_ms, error));
}

/**
 * Watches keys. `options` may be NULL. When the call ends, the server has started the watch. Result: a `ks_watcher`.
 *
 * Runs `ks_watch` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_watcher *ks_wait_watch(ks_client *client, ks_keys keys, const ks_watch_options *options, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_watcher, ks_wait(ks_watch(client, keys, options), wait_ms, error));
}

/**
 * Waits for the next notices and returns those that have arrived, with `max` changes or slightly more. Result: a `ks_notices`, or NULL without
 * an error after `ks_watch_cancel`.
 *
 * A timeout or a cancellation loses no notice. If the watch has failed, the call fails with the reason.
 *
 * Runs `ks_watch_next` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline ks_notices *ks_wait_watch_next(ks_watcher *watcher, size_t max, int64_t wait_ms, ks_error **error) {
  return KS_CAST(ks_notices, ks_wait(ks_watch_next(watcher, max), wait_ms, error));
}

/**
 * Requests a `KS_NOTICE_KIND_PROGRESS`, without waiting for it. Result: an `int64_t` with the store's current revision.
 *
 * The notice follows all changes up to that revision. Another thread may be reading the watch.
 *
 * Runs `ks_watch_request_progress` and waits as `ks_wait` does. Free the result with `ks_free`.
 */
KS_MUST_USE
static inline int64_t *ks_wait_watch_request_progress(ks_watcher *watcher, int64_t wait_ms, ks_error **error) {
  return KS_CAST(int64_t, ks_wait(ks_watch_request_progress(watcher), wait_ms, error));
}

#undef KS_CAST
#undef KS_NULL

#endif  /* KEYSTEAD_WAIT_H */
