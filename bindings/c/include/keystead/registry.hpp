// Service discovery.
#pragma once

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
    /// Why it is not registered now, or why it had to be registered again.
    std::optional<Loss> loss;
};

namespace detail {

inline RegistrationStatus registration_status(const ks_registration_status& from) {
    return {from.registered, from.revision, loss(from.loss)};
}

inline Endpoint endpoint(const ks_service_endpoint& from) { return {from.address, from.metadata}; }

inline std::vector<Endpoint> endpoints(const ks_service_endpoints& from) {
    return list(from.endpoints, from.len, endpoint);
}

}  // namespace detail

template <class Face>
class BasicRegistration : public detail::View<ks_registration> {
public:
    using View::View;

    std::string key() const { return detail::record<detail::text>(detail::checked(ks_registration_key, handle_)); }

    /// Whether the endpoint is registered, as far as this process knows. Sends nothing.
    RegistrationStatus status() const {
        return detail::record<detail::registration_status>(detail::checked(ks_registration_look, handle_));
    }

    /// Waits until the status differs from `seen`.
    Returns<Face, RegistrationStatus> changed(const RegistrationStatus& seen) const {
        const std::int32_t loss = seen.loss ? static_cast<std::int32_t>(*seen.loss) : std::int32_t{KS_LOSS_NONE};
        const ks_registration_status raw{seen.registered, seen.revision, loss};
        return Face::run(ks_registration_changed(handle_, &raw), detail::record<detail::registration_status>);
    }

    /// Removes the endpoint from the registry and waits for that.
    Returns<Face, void> withdraw() const { return Face::run(ks_withdraw(handle_), detail::nothing); }
};

/// A registered endpoint. It is registered again by itself after its session was lost. Its destructor removes it from
/// the registry.
class [[nodiscard]] Registration : public detail::Owner<BasicRegistration, ks_withdraw> {
public:
    using Owner::Owner;
};

/// How a resolver chooses an endpoint.
enum class Pick { RoundRobin, Random };

template <class Face>
class BasicResolver : public detail::View<ks_resolver> {
public:
    using View::View;

    /// All endpoints of the service, from memory.
    std::vector<Endpoint> endpoints() const {
        return detail::record<detail::endpoints>(detail::checked(ks_resolver_endpoints, handle_));
    }

    /// One endpoint of the service, from memory. Nothing if none is registered.
    std::optional<Endpoint> pick(Pick how = Pick::RoundRobin) const {
        const auto picked = detail::checked(ks_resolver_pick, handle_, how == Pick::Random);
        return detail::optional_record<detail::endpoint>(picked);
    }

    /// Waits until the endpoints differ from `seen`.
    Returns<Face, std::vector<Endpoint>> changed(const std::vector<Endpoint>& seen) const {
        const auto raw = detail::list(seen.data(), seen.size(), [](const Endpoint& endpoint) {
            return ks_service_endpoint{endpoint.address.c_str(), endpoint.metadata.c_str()};
        });
        const ks_service_endpoints all{raw.data(), raw.size()};
        return Face::run(ks_resolver_changed(handle_, &all), detail::record<detail::endpoints>);
    }

    /// Waits until the resolver knows every registration that ended before this call. Returns its revision.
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
