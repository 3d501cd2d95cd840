// Clients.
#pragma once

#include <keystead/auth.hpp>
#include <keystead/cache.hpp>
#include <keystead/cluster.hpp>
#include <keystead/election.hpp>
#include <keystead/job.hpp>
#include <keystead/live_config.hpp>
#include <keystead/maintenance.hpp>
#include <keystead/recipes.hpp>
#include <keystead/registry.hpp>
#include <keystead/stm.hpp>

#include <initializer_list>

namespace keystead {

class Client;

struct ConnectOptions {
    /// Takes what is not given here from `KEYSTEAD_PROFILE` and the `ETCDCTL_*` variables.
    bool from_env = false;
    std::string user{};
    std::string password{};
    /// A PEM file with the certificate authorities for the server's certificate. By default those of the system.
    std::string ca{};
    /// A PEM file with the client's certificate, with `key`.
    std::string cert{};
    /// A PEM file with the key of the client's certificate.
    std::string key{};
    /// The name expected in the server's certificate. By default the endpoint's host.
    std::string server_name{};
    /// Accepts any server certificate. An attacker in the network can then read and change everything.
    bool insecure_skip_verify = false;
    /// A prefix that is added to all keys and taken from those in results.
    std::string namespace_prefix{};
    /// How long a call may take, including repetitions. By default ten seconds.
    std::chrono::milliseconds deadline{};
    /// A member without a leader refuses calls at once.
    bool requires_leader = false;
    /// How long connecting to one endpoint may take.
    std::chrono::milliseconds dial_timeout{};
    /// How often to read the members' URLs and use them as endpoints. By default never.
    std::chrono::milliseconds sync_interval{};
    /// The addresses of name servers for `srv://` endpoints, such as `10.0.0.2:53`.
    std::vector<std::string> nameservers{};
    /// Connects with the first call instead of at once.
    bool lazy = false;
    /// A directory with endpoints and certificates, for what is not given here. With it, no variable is read.
    std::string profile{};
    /// Like `lazy`, and registrations, resolvers, caches and watches also start while the cluster is down. Reading a
    /// resolver or a cache fails with `ErrorKind::Unavailable` until it is loaded.
    bool offline_start = false;
    /// A client with a session keeps a spare connection to a second member. Turn it off for a proxy with a connection
    /// limit.
    bool spare_connection = true;
};

/// How calls behave. What is not set stays as it is.
struct CallOptions {
    /// How long a call may take, including repetitions.
    std::chrono::milliseconds deadline{};
    /// A member without a leader refuses calls at once.
    bool requires_leader = false;
};

/// The state of a client's connection, and counts that only increase.
struct ConnectionStatus {
    /// False before the first connection, and while every endpoint is unreachable or has no quorum.
    bool connected{};
    /// Since when the client has been connected, or the cluster unavailable.
    std::chrono::system_clock::time_point since{};
    /// Why the cluster is unavailable; empty while connected.
    std::string cause{};
    /// The endpoint of the latest connection; empty before the first.
    std::string endpoint{};
    /// The requests that have ended, without retries, watches and lease renewals.
    std::uint64_t calls{};
    /// The calls that ended with an error.
    std::uint64_t failures{};
    /// The connections that replaced a lost one.
    std::uint64_t reconnections{};
    /// The sessions that ended although the application had not closed them.
    std::uint64_t lost_sessions{};
};

namespace detail {

inline ConnectionStatus connection_status(const ks_connection_status& from) {
    const auto since = std::chrono::system_clock::from_time_t(from.since);
    return {from.connected, since, from.cause, from.endpoint,
            from.calls, from.failures, from.reconnections, from.lost_sessions};
}

inline ks_call* connect(const std::string& endpoints, const ConnectOptions& options) {
    const auto nameservers = texts(options.nameservers);
    ks_connect_options raw{};
    raw.size = sizeof raw;
    raw.from_env = options.from_env;
    raw.user = optional_text(options.user);
    raw.password = optional_text(options.password);
    raw.ca = optional_text(options.ca);
    raw.cert = optional_text(options.cert);
    raw.key = optional_text(options.key);
    raw.server_name = optional_text(options.server_name);
    raw.insecure_skip_verify = options.insecure_skip_verify;
    if (!options.namespace_prefix.empty()) raw.namespace_prefix = bytes(options.namespace_prefix);
    raw.deadline_ms = options.deadline.count();
    raw.requires_leader = options.requires_leader;
    raw.dial_timeout_ms = options.dial_timeout.count();
    raw.sync_interval_ms = options.sync_interval.count();
    raw.nameservers = nameservers.data();
    raw.nameservers_len = nameservers.size();
    raw.lazy = options.lazy;
    raw.profile = optional_text(options.profile);
    raw.offline_start = options.offline_start;
    raw.no_spare_connection = options.spare_connection ? 0 : 1;
    return ks_connect(options.from_env ? optional_text(endpoints) : endpoints.c_str(), &raw);
}

}  // namespace detail

/// The methods of a client, which wait for their result or return a `Call`.
template <class Face>
class BasicClient : public detail::View<ks_client> {
public:
    using View::View;

    /// Reads one key.
    Returns<Face, std::optional<KeyValue>> get(std::string_view key) const {
        return Face::run(ks_get(handle_, detail::bytes(key)), detail::optional_record<detail::key_value>);
    }

    /// Reads keys, all at one revision.
    Returns<Face, RangeResult> range(const Keys& keys, const RangeOptions& options = {}) const {
        const ks_range_options raw = options.raw();
        return Face::run(ks_range(handle_, keys.raw(), &raw), detail::record<detail::range_result>);
    }

    /// Reads any number of keys in pages, all at one revision. Sends no request before the first key is asked for.
    Scan scan(const Keys& keys, const ScanOptions& options = {}) const {
        const ks_scan_options raw = options.raw();
        return Scan(detail::checked(ks_scan, handle_, keys.raw(), &raw));
    }

    /// Writes one key. If a condition of the options does not hold, it writes nothing and fails with
    /// `ErrorKind::CompareFailed`.
    Returns<Face, PutResult> put(std::string_view key, std::string_view value, const PutOptions& options = {}) const {
        const ks_put_options raw = options.raw();
        const auto call = ks_put(handle_, detail::bytes(key), options.value(value), &raw);
        return Face::run(call, detail::record<detail::put_result>);
    }

    /// Deletes keys. If a condition of the options does not hold, it deletes nothing and fails with
    /// `ErrorKind::CompareFailed`.
    Returns<Face, RemoveResult> remove(const Keys& keys, const RemoveOptions& options = {}) const {
        const ks_delete_options raw = options.raw();
        const auto call = options.if_mod_revision.is_zero() ? ks_delete_if(handle_, keys.raw(), 0, &raw)
                                                            : ks_delete(handle_, keys.raw(), &raw);
        return Face::run(call, detail::record<detail::remove_result>);
    }

    Returns<Face, TxnResult> txn(const Txn& txn) const {
        return Face::run(ks_txn_run(handle_, detail::RawTxn(txn).get()), detail::record<detail::txn_result>);
    }

    /// Compacts the history before `revision`. With `physical` the call waits until the space is free.
    Returns<Face, Header> compact(std::int64_t revision, bool physical = false) const {
        return Face::run(ks_compact(handle_, revision, physical), detail::record<detail::header>);
    }

    /// Watches keys. When the call ends, the server has started the watch.
    Returns<Face, Watch> watch(const Keys& keys, const WatchOptions& options = {}) const {
        const ks_watch_options raw = options.raw();
        return Face::run(ks_watch(handle_, keys.raw(), &raw), detail::object<Watch>);
    }

    /// Copies keys to memory and follows every change. A cache of more than `max_bytes` fails; 0 stands for 256 MiB.
    Returns<Face, Cache> cache(const Keys& keys, std::size_t max_bytes = 0) const {
        return Face::run(ks_cache_open(handle_, keys.raw(), max_bytes), detail::object<Cache>);
    }

    /// Grants a lease of at least a second and keeps it alive.
    Returns<Face, Session> session(std::chrono::milliseconds ttl) const {
        return Face::run(ks_session_open(handle_, ttl.count()), detail::object<Session>);
    }

    /// Grants a lease of at least a second. It expires unless `keep_alive` renews it; a `session` does that by itself.
    Returns<Face, Lease> lease(std::chrono::milliseconds ttl) const {
        return Face::run(ks_lease_grant(handle_, ttl.count()), detail::record<detail::lease>);
    }

    /// Grants a lease with this id. Fails with `ErrorKind::FailedPrecondition` if it exists.
    Returns<Face, Lease> lease(std::chrono::milliseconds ttl, std::int64_t id) const {
        return Face::run(ks_lease_grant_with_id(handle_, ttl.count(), id), detail::record<detail::lease>);
    }

    /// Renews a lease once. Returns its remaining time.
    Returns<Face, std::chrono::milliseconds> keep_alive(std::int64_t lease) const {
        return Face::run(ks_lease_keep_alive(handle_, lease), detail::number<std::chrono::milliseconds>);
    }

    /// Reads the remaining time of a lease, and with `keys` the keys that are attached to it.
    Returns<Face, LeaseStatus> time_to_live(std::int64_t lease, bool keys = false) const {
        return Face::run(ks_lease_time_to_live(handle_, lease, keys), detail::record<detail::lease_status>);
    }

    /// Revokes a lease and deletes the keys that are attached to it.
    Returns<Face, Header> revoke(std::int64_t lease) const {
        return Face::run(ks_lease_revoke(handle_, lease), detail::record<detail::header>);
    }

    /// The ids of all leases.
    Returns<Face, std::vector<std::int64_t>> leases() const {
        return Face::run(ks_lease_list(handle_), detail::record<detail::leases>);
    }

    /// Waits for a lock and takes it. Go's `concurrency.Mutex` uses the same locks.
    Returns<Face, Lock> lock(std::string_view name, const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_lock(handle_, detail::bytes(name), &raw), detail::object<Lock>);
    }

    /// Takes a lock if it is free.
    Returns<Face, std::optional<Lock>> try_lock(std::string_view name, const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_try_lock(handle_, detail::bytes(name), &raw), detail::optional_object<Lock>);
    }

    /// Lists the held locks whose names begin with `prefix`, with the clients that hold them and wait for them.
    Returns<Face, std::vector<LockQueue>> locks(std::string_view prefix = {}) const {
        return Face::run(ks_lock_list(handle_, detail::bytes(prefix)), detail::record<detail::locks>);
    }

    /// Starts the run that is due, unless it has run or is running; then returns nothing.
    ///
    ///     if (const auto run = client.job("report", {"0 3 * * *", "Europe/Berlin"})) run->finish(0, "42 rows");
    ///
    /// `ks_job_start_with` says when the call waits.
    [[nodiscard]] Returns<Face, std::optional<JobRun>> job(std::string_view name, const JobOptions& options) const {
        ks_job_options raw{};
        raw.size = sizeof raw;
        raw.cron = options.cron.empty() ? nullptr : options.cron.c_str();
        raw.zone = options.zone.empty() ? nullptr : options.zone.c_str();
        raw.every_ms = options.every.count();
        raw.tick = options.tick ? options.tick->raw() : nullptr;
        raw.ttl_ms = options.ttl.count();
        raw.retry = options.retry;
        return Face::run(ks_job_start_with(handle_, detail::bytes(name), &raw), detail::optional_object<JobRun>);
    }

    /// Starts a job, unless it runs already or has run in this period; then returns nothing.
    ///
    ///     if (const auto run = client.job("report", 1h)) run->finish(0, "42 rows");
    ///
    /// A period begins with a run and lasts for `every`, at least a second. If it ends soon, the call waits for that,
    /// for five minutes at most. With `retry`, a run that failed or died does not count.
    [[nodiscard]] Returns<Face, std::optional<JobRun>> job(std::string_view name, std::chrono::milliseconds every,
                                                           bool retry = false) const {
        const auto call = ks_job_start(handle_, detail::bytes(name), every.count(), retry);
        return Face::run(call, detail::optional_object<JobRun>);
    }

    /// Starts the run of a tick, unless that tick has run or is running; then returns nothing.
    ///
    ///     if (const auto run = client.job("report", 1h, Tick::clock())) run->finish(0, "42 rows");
    ///
    /// Each tick runs once, however late the one before was. `ks_job_start_with` says when the call waits.
    [[nodiscard]] Returns<Face, std::optional<JobRun>> job(std::string_view name, std::chrono::milliseconds every,
                                                           const Tick& tick, bool retry = false) const {
        const auto call = ks_job_start_tick(handle_, detail::bytes(name), every.count(), retry, tick.raw());
        return Face::run(call, detail::optional_object<JobRun>);
    }

    /// Lists the jobs whose names begin with `prefix`, with their last runs.
    Returns<Face, std::vector<JobStatus>> jobs(std::string_view prefix = {}) const {
        return Face::run(ks_job_list_details(handle_, detail::bytes(prefix)), detail::record<detail::jobs>);
    }

    BasicRwLock<Face> rwlock(std::string_view name) const { return {handle_, name}; }

    /// A semaphore by name. If its users disagree on the number of permits, the smallest number in use applies.
    BasicSemaphore<Face> semaphore(std::string_view name, std::int64_t permits) const {
        return {handle_, name, permits};
    }

    BasicElection<Face> election(std::string_view name) const { return {handle_, name}; }
    BasicBarrier<Face> barrier(std::string_view name) const { return {handle_, name}; }
    BasicQueue<Face> queue(std::string_view name) const { return {handle_, name}; }

    /// Registers an endpoint of a service. `ttl` is how long it outlives a process that was killed; 0 stands for the
    /// default.
    Returns<Face, Registration> register_endpoint(std::string_view service, const Endpoint& endpoint,
                                                  std::chrono::milliseconds ttl = {}) const {
        const auto call = ks_register(handle_, detail::bytes(service), endpoint.address.c_str(),
                                      endpoint.metadata.c_str(), ttl.count());
        return Face::run(call, detail::object<Registration>);
    }

    /// Registers an endpoint for as long as `check` passes. Waits for the check's first run; if that fails, the
    /// registration begins as `RegistrationState::Failing`.
    Returns<Face, Registration> register_endpoint(std::string_view service, const Endpoint& endpoint,
                                                  const Check& check, std::chrono::milliseconds ttl = {}) const {
        const detail::RawCheck shared(check);
        const ks_check raw = shared.share();
        const auto call = ks_register_checked(handle_, detail::bytes(service), endpoint.address.c_str(),
                                              endpoint.metadata.c_str(), ttl.count(), &raw);
        try {
            return Face::run(call, detail::object<Registration>);
        } catch (...) {
            // The exception may destroy what the function refers to.
            shared.stop();
            throw;
        }
    }

    /// Follows the healthy endpoints of a service and of the services below it.
    Returns<Face, Resolver> resolve(std::string_view service) const {
        return Face::run(ks_resolve(handle_, detail::bytes(service)), detail::object<Resolver>);
    }

    Returns<Face, Resolver> resolve(std::string_view service, const ResolveOptions& options) const {
        const auto zone = detail::optional_text(options.zone);
        const auto tags = detail::texts(options.tags);
        const ks_resolve_options raw{sizeof raw,    zone,        options.avoid_for.count(),
                                     options.exact, tags.data(), tags.size()};
        return Face::run(ks_resolve_with(handle_, detail::bytes(service), &raw), detail::object<Resolver>);
    }

    /// The services whose names begin with `prefix`, with their healthy and their failing endpoints.
    Returns<Face, std::vector<ServiceStatus>> services(std::string_view prefix = {}) const {
        return Face::run(ks_service_list(handle_, detail::bytes(prefix)), detail::record<detail::services>);
    }

    BasicCluster<Face> cluster() const { return BasicCluster<Face>(handle_); }
    BasicMaintenance<Face> maintenance() const { return BasicMaintenance<Face>(handle_); }
    BasicAuth<Face> auth() const { return BasicAuth<Face>(handle_); }

    /// The endpoints that the client was created with.
    std::vector<std::string> endpoints() const {
        return detail::record<detail::names>(detail::checked(ks_endpoints, handle_));
    }

    /// Checks that the cluster serves this client now, for a readiness probe: one authenticated request that needs a
    /// quorum, but no permission. Fails with the cause after `timeout` at most.
    Returns<Face, void> ready(std::chrono::milliseconds timeout) const {
        return Face::run(ks_ready(handle_, timeout.count()), detail::nothing);
    }

    /// What the client last knew of the cluster, with counts for metrics. It never waits.
    ConnectionStatus connection_status() const {
        return detail::record<detail::connection_status>(detail::checked(ks_client_status, handle_));
    }

    /// Reads the members' client URLs from the cluster and uses them as endpoints from now on.
    Returns<Face, std::vector<std::string>> sync_endpoints() const {
        return Face::run(ks_sync_endpoints(handle_), detail::record<detail::names>);
    }

    /// A client of one endpoint only, with the same options.
    Returns<Face, Client> at(const std::string& endpoint) const;

    /// Closes the client, also for other objects of the same client, and releases its sessions and locks, which takes a
    /// second at most. Later calls fail with `ErrorKind::Closed`.
    Returns<Face, void> close() const { return Face::run(ks_close(handle_), detail::nothing); }

    bool closed() const { return ks_is_closed(handle_); }
};

/// A client of one cluster. Every thread may use it.
///
/// What it returns, such as a `Lock` or an `election`, continues to work after its destruction. `async`, `auth`,
/// `cluster` and `maintenance` return views, whose calls fail then.
class Client : public detail::Owner<BasicClient> {
public:
    using Owner::Owner;

    /// Connects to one of the endpoints: URLs with commas between them, such as `http://127.0.0.1:2379`.
    explicit Client(const std::string& endpoints, const ConnectOptions& options = {})
        : Client(connect(endpoints, options).wait()) {}

    /// Connects to one of a list of endpoints.
    explicit Client(std::initializer_list<std::string_view> endpoints, const ConnectOptions& options = {})
        : Client(connect(endpoints, options).wait()) {}

    /// Connects with the `ETCDCTL_*` variables, as etcdctl does. Options take precedence over them.
    static Client from_env(ConnectOptions options = {}) {
        options.from_env = true;
        return Client("", options);
    }

    /// Connects without waiting for that.
    static Call<Client> connect(const std::string& endpoints, const ConnectOptions& options = {}) {
        return {detail::connect(endpoints, options), detail::object<Client>};
    }

    /// Connects to one of a list of endpoints, without waiting for that.
    static Call<Client> connect(std::initializer_list<std::string_view> endpoints, const ConnectOptions& options = {}) {
        std::string joined;
        for (const std::string_view endpoint : endpoints) joined.append(endpoint).append(",");
        return connect(joined, options);
    }

    /// The same client, limited to the keys that begin with `prefix`.
    Client with_namespace(std::string_view prefix) const {
        return Client(detail::checked(ks_namespace, handle_, detail::bytes(prefix)));
    }

    /// The same client with other options for its calls.
    Client with_options(const CallOptions& options) const {
        const ks_call_options raw{sizeof raw, options.deadline.count(), options.requires_leader};
        return Client(detail::checked(ks_with_options, handle_, &raw));
    }

    /// Follows one key as a typed value. `parse` gets each new value once, as a `const std::string&`, and rejects it by
    /// throwing an exception. After the first, it runs on a thread of the configuration.
    ///
    /// Without a default, it throws `ErrorKind::NotFound` if the key does not exist, `InvalidArgument` if `parse`
    /// rejects its value, and `Unavailable` if the client starts offline.
    template <class Parse, class T = detail::Parsed<Parse>>
    LiveConfig<T> config(std::string_view key, Parse parse, ConfigOptions<detail::Parsed<Parse>> options = {}) const {
        using Value = detail::ConfigValue<T>;
        return LiveConfig<T>(handle_, std::make_shared<Value>(key, std::move(parse), std::move(options)));
    }

    /// Reads a key, computes its new value and writes it back.
    ///
    /// `decide` gets the key as a `const std::optional<KeyValue>&` and returns its new value, or `std::nullopt` to
    /// delete it. If another client changes the key meanwhile, `decide` runs again with the new state. Throws
    /// `ErrorKind::CompareFailed` if that happens until the deadline.
    template <class Decide>
    Header update(std::string_view key, Decide decide) const {
        const detail::Pointer<ks_update> update(detail::checked(ks_update_new, handle_, detail::bytes(key)));
        auto current = Blocking::run(ks_update_read(update.get()), detail::optional_record<detail::key_value>);
        while (true) {
            const std::optional<std::string> value = decide(std::as_const(current));
            const auto call = ks_update_write(update.get(), detail::optional_bytes(value));
            if (const auto header = Blocking::run(call, detail::optional_record<detail::header>)) return *header;
            current = detail::optional_record<detail::key_value>(detail::checked(ks_update_current, update.get()));
        }
    }

    /// Like `update`, but returns the result of `decide` that was written, such as the next number of a counter.
    template <class Decide>
    auto update_and_get(std::string_view key, Decide decide) const {
        std::optional<std::decay_t<std::invoke_result_t<Decide&, const std::optional<KeyValue>&>>> written;
        update(key, [&](const std::optional<KeyValue>& current) { return written.emplace(decide(current)); });
        return std::move(*written);
    }

    /// Runs `work` as an atomic transaction: it reads and writes keys as if no other client were there. Returns its
    /// result.
    ///
    /// `work` gets a `Stm&` for its reads and writes, which are committed together when it returns. If a key that it
    /// read has changed meanwhile, it runs again, so it must have no other side effects. If it throws, nothing is
    /// written. Throws `ErrorKind::CompareFailed` if other clients were faster until the deadline.
    template <class Work>
    auto stm(Work work, Isolation isolation = Isolation::SerializableSnapshot) const {
        const detail::Pointer<ks_stm> stm(detail::checked(ks_stm_new, handle_, static_cast<int>(isolation)));
        while (true) {
            Stm run = Blocking::run(ks_stm_begin(stm.get()), detail::object<Stm>);
            try {
                if constexpr (std::is_void_v<std::invoke_result_t<Work&, Stm&>>) {
                    work(run);
                    if (run.commit()) return;
                } else {
                    auto result = work(run);
                    if (run.commit()) return result;
                }
            } catch (const std::exception&) {
                // After a compaction has made a read fail, the commit fails too, and counts the attempt.
                if (!run.is_outdated() || run.commit()) throw;
            }
        }
    }
};

template <class Face>
Returns<Face, Client> BasicClient<Face>::at(const std::string& endpoint) const {
    return Face::run(ks_at(handle_, endpoint.c_str()), detail::object<Client>);
}

}  // namespace keystead
