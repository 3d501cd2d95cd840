// Users, roles and permissions.
#pragma once

#include <keystead/keys.hpp>
#include <keystead/object.hpp>

namespace keystead {

struct AuthStatus {
    bool enabled = false;
    /// Grows with every change of users and roles.
    std::uint64_t revision = 0;
};

/// What a role may do with keys.
enum class Access {
    /// An access that this library does not know.
    Unknown = KS_ACCESS_UNKNOWN,
    /// Read and watch them.
    Read = KS_ACCESS_READ,
    /// Write and delete them.
    Write = KS_ACCESS_WRITE,
    ReadWrite = KS_ACCESS_READ_WRITE,
};

/// A permission of a role.
struct Permission {
    Access access = Access::Unknown;
    /// The first key.
    std::string key;
    /// The key after the last one. Empty for a single key; a single zero byte stands for all keys from `key` on.
    std::string end;
};

namespace detail {

inline AuthStatus auth_status(const ks_auth_state& from) { return {from.enabled, from.revision}; }

inline std::vector<std::string> names(const ks_texts& from) { return texts(from.texts, from.len); }

inline std::vector<Permission> permissions(const ks_permissions& from) {
    return list(from.permissions, from.len, [](const ks_permission& permission) {
        return Permission{static_cast<Access>(permission.access), text(permission.key), text(permission.end)};
    });
}

}  // namespace detail

template <class Face>
class BasicAuth {
public:
    explicit BasicAuth(ks_client* client) : client_(client) {}

    /// Enables authentication. There must be a user `root` with the role `root`.
    Returns<Face, Header> enable() const { return header(ks_auth_enable(client_)); }
    Returns<Face, Header> disable() const { return header(ks_auth_disable(client_)); }
    Returns<Face, AuthStatus> status() const {
        return Face::run(ks_auth_status(client_), detail::record<detail::auth_status>);
    }

    /// Adds a user. Without a password it can log in only with a TLS certificate.
    Returns<Face, Header> add_user(const std::string& name, const std::optional<std::string>& password = {}) const {
        return header(ks_user_add(client_, name.c_str(), password ? password->c_str() : nullptr));
    }
    Returns<Face, Header> delete_user(const std::string& name) const {
        return header(ks_user_delete(client_, name.c_str()));
    }
    /// The roles of a user.
    Returns<Face, std::vector<std::string>> user(const std::string& name) const {
        return names(ks_user_roles(client_, name.c_str()));
    }
    Returns<Face, std::vector<std::string>> users() const { return names(ks_user_list(client_)); }
    Returns<Face, Header> change_password(const std::string& name, const std::string& password) const {
        return header(ks_user_change_password(client_, name.c_str(), password.c_str()));
    }
    Returns<Face, Header> grant_role(const std::string& user, const std::string& role) const {
        return header(ks_user_grant_role(client_, user.c_str(), role.c_str()));
    }
    Returns<Face, Header> revoke_role(const std::string& user, const std::string& role) const {
        return header(ks_user_revoke_role(client_, user.c_str(), role.c_str()));
    }

    Returns<Face, Header> add_role(const std::string& name) const { return header(ks_role_add(client_, name.c_str())); }
    Returns<Face, Header> delete_role(const std::string& name) const {
        return header(ks_role_delete(client_, name.c_str()));
    }
    /// The permissions of a role.
    Returns<Face, std::vector<Permission>> role(const std::string& name) const {
        return Face::run(ks_role_permissions(client_, name.c_str()), detail::record<detail::permissions>);
    }
    Returns<Face, std::vector<std::string>> roles() const { return names(ks_role_list(client_)); }
    Returns<Face, Header> grant_permission(const std::string& role, Access access, const Keys& keys) const {
        return header(ks_role_grant(client_, role.c_str(), static_cast<int>(access), keys.raw()));
    }
    /// Revokes the permission for exactly these keys from a role.
    Returns<Face, Header> revoke_permission(const std::string& role, const Keys& keys) const {
        return header(ks_role_revoke(client_, role.c_str(), keys.raw()));
    }

private:
    static Returns<Face, Header> header(ks_call* call) { return Face::run(call, detail::record<detail::header>); }
    static Returns<Face, std::vector<std::string>> names(ks_call* call) {
        return Face::run(call, detail::record<detail::names>);
    }

    ks_client* client_;
};

}  // namespace keystead
