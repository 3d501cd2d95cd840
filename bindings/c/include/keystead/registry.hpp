// Service discovery.
#pragma once

#include <keystead/check.hpp>
#include <keystead/session.hpp>

namespace keystead {

/// An endpoint of a service.
struct Endpoint {
    std::string address;
    /// Anything that describes it, as JSON.
    std::string metadata = "null";

    friend bool operator==(const Endpoint& left, const Endpoint& right) {
        return left.address == right.address && left.metadata == right.metadata;
    }
    friend bool operator!=(const Endpoint& left, const Endpoint& right) { return !(left == right); }
};

/// Whether other clients can find an endpoint.
struct RegistrationStatus {
    bool registered = false;
    /// The revision at which it was registered.
    std::int64_t revision = 0;
    /// Why it is not registered now, or why it had to be registered again. Nothing while its check fails.
    std::optional<Loss> loss;
};

/// Whether an endpoint is registered, and why not. Later versions may add states.
enum class RegistrationState {
    /// Resolvers find it.
    Registered = KS_ENDPOINT_STATE_REGISTERED,
    /// Its session was lost. It is being registered again.
    Lost = KS_ENDPOINT_STATE_LOST,
    /// Its check fails or it is in maintenance. It returns when neither is the case.
    Failing = KS_ENDPOINT_STATE_FAILING,
    /// Another client deleted its key.
    Removed = KS_ENDPOINT_STATE_REMOVED,
    /// This process has withdrawn it.
    Withdrawn = KS_ENDPOINT_STATE_WITHDRAWN,
};

/// An endpoint in the registry, healthy or failing.
struct RegistryEntry {
    Endpoint endpoint;
    /// Nothing for a healthy endpoint.
    std::optional<CheckFailure> failure;
    /// Nothing if another kind of client registered it.
    std::optional<Process> process;
};

/// The endpoints of a service. Each address appears once.
struct ServiceStatus {
    std::string name;
    std::vector<RegistryEntry> healthy;
    /// The addresses whose registrations are all failing.
    std::vector<RegistryEntry> failing;
};

/// What a resolver follows and prefers.
struct ResolveOptions {
    /// Leaves out the services below this one, such as `api/admin` for `api`.
    bool exact = false;
    /// `pick` prefers the endpoints whose metadata has this `zone`.
    std::string zone{};
    /// How long `pick` avoids an address after `report_failure`. By default ten seconds.
    std::chrono::milliseconds avoid_for{};
    /// The resolver has only the endpoints with all of these strings in their metadata's array `tags`.
    std::vector<std::string> tags{};
};

namespace detail {

inline RegistrationStatus registration_status(const ks_registration_status& from) {
    return {from.registered, from.revision, loss(from.loss)};
}

inline Endpoint endpoint(const ks_service_endpoint& from) { return {from.address, from.metadata}; }

inline std::vector<Endpoint> endpoints(const ks_service_endpoints& from) {
    return list(from.endpoints, from.len, endpoint);
}

inline RegistryEntry registry_entry(const ks_registry_entry& from) {
    return {endpoint(from.endpoint), optional(from.failure, check_failure), optional(from.process, process)};
}

inline ServiceStatus service_status(const ks_service& from) {
    return {text(from.name), list(from.healthy, from.healthy_len, registry_entry),
            list(from.failing, from.failing_len, registry_entry)};
}

inline std::vector<ServiceStatus> services(const ks_services& from) {
    return list(from.services, from.len, service_status);
}

}  // namespace detail

template <class Face>
class BasicRegistration : public detail::View<ks_registration> {
public:
    using View::View;

    std::string key() const { return detail::record<detail::text>(detail::checked(ks_registration_key, handle_)); }

    /// Whether the endpoint is registered, as far as this process knows. Sends no request.
    RegistrationStatus status() const {
        return detail::record<detail::registration_status>(detail::checked(ks_registration_look, handle_));
    }

    /// Waits until the status differs from `seen`.
    Returns<Face, RegistrationStatus> changed(const RegistrationStatus& seen) const {
        const std::int32_t loss = seen.loss ? static_cast<std::int32_t>(*seen.loss) : std::int32_t{KS_LOSS_NONE};
        const ks_registration_status raw{seen.registered, seen.revision, loss};
        return Face::run(ks_registration_changed(handle_, &raw), detail::record<detail::registration_status>);
    }

    /// The state, as far as this process knows. Sends no request.
    RegistrationState state() const { return static_cast<RegistrationState>(ks_registration_state(handle_)); }

    /// Waits until the state differs from `seen`.
    Returns<Face, RegistrationState> state_changed(RegistrationState seen) const {
        const auto call = ks_registration_state_changed(handle_, static_cast<std::int32_t>(seen));
        return Face::run(call, detail::number<RegistrationState>);
    }

    /// Why the check fails. Nothing while the endpoint counts as healthy. Sends no request.
    std::optional<CheckFailure> failure() const {
        return detail::optional_record<detail::check_failure>(detail::checked(ks_registration_failure, handle_));
    }

    /// Ends the registration and its check. The address stays in the registry only if it has other registrations.
    Returns<Face, void> withdraw() const { return Face::run(ks_withdraw(handle_), detail::nothing); }

    /// Withdraws the endpoint and then waits, so that callers learn of it and finish their requests. Keep serving until
    /// the call has ended.
    Returns<Face, void> drain(std::chrono::milliseconds wait) const {
        return Face::run(ks_drain(handle_, wait.count()), detail::nothing);
    }
};

/// A registered endpoint. It is registered again by itself after its session was lost. Its destructor removes it from
/// the registry, and waits until the function of its check has returned.
class [[nodiscard]] Registration : public detail::Owner<BasicRegistration, ks_withdraw> {
public:
    using Owner::Owner;
};

/// How a resolver chooses an endpoint. `Weighted` is at random, in proportion to the `weight` in the metadata.
enum class Pick { RoundRobin, Random, Weighted };

template <class Face>
class BasicResolver : public detail::View<ks_resolver> {
public:
    using View::View;

    /// All healthy endpoints of the service, from memory.
    std::vector<Endpoint> endpoints() const {
        return detail::record<detail::endpoints>(detail::checked(ks_resolver_endpoints, handle_));
    }

    /// One endpoint of the service, from memory. It avoids reported addresses and other zones while there is a choice.
    /// Nothing if none is registered.
    std::optional<Endpoint> pick(Pick how = Pick::RoundRobin) const {
        const auto picked = how == Pick::Weighted ? detail::checked(ks_resolver_pick_weighted, handle_)
                                                  : detail::checked(ks_resolver_pick, handle_, how == Pick::Random);
        return detail::optional_record<detail::endpoint>(picked);
    }

    /// Reports that an address did not respond, so that `pick` of this resolver avoids it for a while. Sends no
    /// request.
    void report_failure(const std::string& address) const {
        detail::checked(ks_resolver_report_failure, handle_, address.c_str());
    }

    /// Why the endpoints may be stale, such as an outage or a missing permission. Nothing while they are current. The
    /// resolver retries by itself. Sends no request.
    std::optional<Error> error() const { return detail::error_of(ks_resolver_check, handle_); }

    /// Waits until the endpoints differ from `seen`.
    Returns<Face, std::vector<Endpoint>> changed(const std::vector<Endpoint>& seen) const {
        const auto raw = detail::list(seen.data(), seen.size(), [](const Endpoint& endpoint) {
            return ks_service_endpoint{endpoint.address.c_str(), endpoint.metadata.c_str()};
        });
        const ks_service_endpoints all{raw.data(), raw.size()};
        return Face::run(ks_resolver_changed(handle_, &all), detail::record<detail::endpoints>);
    }

    /// Waits until the resolver knows every registration that completed before this call. Returns its revision.
    Returns<Face, std::int64_t> sync() const {
        return Face::run(ks_resolver_sync(handle_), detail::number<std::int64_t>);
    }

    void close() const { ks_resolver_close(handle_); }
};

/// The current endpoints of a service.
class Resolver : public detail::Owner<BasicResolver> {
public:
    using Owner::Owner;
};

}  // namespace keystead
