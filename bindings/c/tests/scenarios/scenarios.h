/* The scenarios of bindings/api.toml, by file. Each runs with two clients of one namespace, which is empty at first. */
#ifndef KEYSTEAD_SCENARIOS_H
#define KEYSTEAD_SCENARIOS_H

#include "../test.h"

#include <stdatomic.h>

#define SCENARIOS(DO)                                                                                                                       \
    /* kv.c */                                                                                                                              \
    DO(a_key_is_read_as_it_was_written)                                                                                                     \
    DO(a_range_has_every_option)                                                                                                            \
    DO(a_scan_reads_all_pages_at_one_revision)                                                                                              \
    DO(a_delete_tells_what_is_gone)                                                                                                         \
    DO(a_write_under_a_condition_happens_only_when_it_holds)                                                                                \
    DO(a_transaction_runs_one_of_its_branches)                                                                                              \
    DO(an_update_decides_again_when_somebody_was_faster)                                                                                    \
    DO(a_function_runs_as_if_nobody_else_were_there)                                                                                        \
    DO(history_before_a_compaction_is_gone)                                                                                                 \
    DO(a_namespace_sees_nothing_else)                                                                                                       \
    DO(wrong_types_and_ranges_are_refused_before_anything_is_sent)                                                                          \
    /* watch.c */                                                                                                                           \
    DO(a_watch_tells_every_change_in_order)                                                                                                 \
    DO(progress_is_told_to_those_who_ask)                                                                                                   \
    DO(requested_progress_follows_the_earlier_changes)                                                                                      \
    DO(history_that_is_gone_is_told_as_the_state)                                                                                           \
    DO(a_restart_below_an_idle_watch_loses_nothing)                                                                                         \
    DO(what_differs_is_told_to_those_who_ask)                                                                                               \
    DO(a_slow_reader_costs_no_memory)                                                                                                       \
    /* locks.c */                                                                                                                           \
    DO(a_lease_ends_by_itself)                                                                                                              \
    DO(a_lease_is_used_by_its_id)                                                                                                           \
    DO(a_waiter_whose_client_is_closed_gets_closed)                                                                                         \
    DO(a_session_keeps_what_is_attached_to_it)                                                                                              \
    DO(a_session_that_somebody_revokes_is_told)                                                                                             \
    DO(a_callback_hears_of_a_loss)                                                                                                          \
    DO(a_lock_has_one_holder)                                                                                                               \
    DO(a_lock_says_who_holds_it_and_who_waits)                                                                                              \
    DO(a_wait_that_is_given_up_leaves_nothing_behind)                                                                                       \
    DO(a_guarded_write_needs_the_lock)                                                                                                      \
    DO(a_stale_unlock_harms_nobody)                                                                                                         \
    DO(readers_share_what_writers_have_alone)                                                                                               \
    DO(a_semaphore_has_so_many_permits)                                                                                                     \
    DO(an_election_has_one_leader)                                                                                                          \
    DO(a_leadership_is_guarded_like_a_lock)                                                                                                 \
    DO(a_candidate_whose_lease_ends_never_leads)                                                                                            \
    DO(a_job_runs_once_in_a_period)                                                                                                         \
    DO(each_tick_of_a_job_runs_once)                                                                                                        \
    DO(a_cron_job_records_the_times_that_it_skips)                                                                                          \
    DO(a_holder_is_told_when_its_key_is_deleted)                                                                                            \
    DO(a_run_is_told_when_it_is_lost)                                                                                                       \
    DO(an_outage_does_not_read_as_busy)                                                                                                     \
    /* services.c */                                                                                                                        \
    DO(a_barrier_holds_everybody_up)                                                                                                        \
    DO(an_item_goes_to_one_taker)                                                                                                           \
    DO(a_claimed_item_returns_unless_it_is_acknowledged)                                                                                    \
    DO(a_failing_item_is_retried_and_becomes_a_dead_letter)                                                                                 \
    DO(closing_an_object_ends_its_waits)                                                                                                    \
    DO(a_service_is_found_while_it_is_registered)                                                                                           \
    DO(a_registration_comes_back_when_its_session_was_lost)                                                                                 \
    DO(a_cache_is_in_step_with_the_store)                                                                                                   \
    /* registry.c */                                                                                                                        \
    DO(an_endpoint_leaves_while_its_check_fails)                                                                                            \
    DO(a_check_that_hangs_fails)                                                                                                            \
    DO(a_check_asks_a_url)                                                                                                                  \
    DO(a_drain_withdraws_first_and_then_waits)                                                                                              \
    DO(an_address_stays_while_any_of_its_registrations_does)                                                                                \
    DO(an_exact_resolver_leaves_out_the_services_below)                                                                                     \
    DO(a_resolver_with_tags_has_only_their_endpoints)                                                                                       \
    DO(a_pick_follows_reports_weights_and_zones)                                                                                            \
    /* operators.c */                                                                                                                       \
    DO(operators_learn_how_a_member_is)                                                                                                     \
    DO(members_are_listed_and_changed)                                                                                                      \
    DO(users_do_what_their_roles_permit)                                                                                                    \
    /* processes.c */                                                                                                                       \
    DO(a_client_connects_to_whoever_answers)                                                                                                \
    DO(a_profile_supplies_what_is_not_given)                                                                                                \
    DO(a_deadline_ends_a_call_to_a_member_that_hangs)                                                                                       \
    DO(a_signal_handler_ends_a_wait)                                                                                                        \
    DO(a_session_dials_a_second_endpoint_unless_the_spare_is_turned_off)                                                                    \
    DO(a_closed_client_says_so)                                                                                                             \
    DO(a_holder_that_is_frozen_is_told_before_it_writes)                                                                                    \
    DO(a_child_has_a_client_of_its_own)                                                                                                     \
    DO(an_exit_with_calls_under_way_is_clean)                                                                                               \
    DO(nothing_is_left_behind)

#define DECLARE(scenario) void scenario(void);
SCENARIOS(DECLARE)

extern ks_client *client, *other;
/* The namespace of both. */
extern const char *prefix;

/* A server that only this scenario uses, of the kind that is tested. */
ks_server *own_server(void);
ks_client *connect_to(ks_server *server);

/* What a callback got. */
struct heard {
    atomic_bool told;
    void *result;
    ks_error *error;
};
void hear(void *heard, void *result, ks_error *failed);
/* Waits for the callback, `limit_ms` at most. */
bool was_heard(struct heard *heard, int limit_ms);

#endif
