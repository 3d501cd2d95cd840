package io.keystead.async

import io.keystead.Access
import io.keystead.AuthStatus
import io.keystead.Keys
import io.keystead.Permission
import java.util.concurrent.CompletableFuture

/** Users, roles and permissions. */
public class Auth internal constructor(private val auth: io.keystead.Auth) {

    // From here on, bindings/generate writes the code.

    /** Enables authentication. Needs a user `root` with the role `root`. */
    public fun enable(): CompletableFuture<Void?> = done { auth.enable() }

    /** Disables authentication. */
    public fun disable(): CompletableFuture<Void?> = done { auth.disable() }

    /** Reads whether authentication is on. */
    public fun status(): CompletableFuture<AuthStatus> = future { auth.status() }

    /** Adds a user. Without a password, the user can log in only with a TLS certificate. */
    @JvmOverloads
    public fun addUser(name: String, password: String? = null): CompletableFuture<Void?> = done { auth.addUser(name, password) }

    /** Deletes a user. */
    public fun deleteUser(name: String): CompletableFuture<Void?> = done { auth.deleteUser(name) }

    /** Reads the roles of a user. */
    public fun user(name: String): CompletableFuture<List<String>> = future { auth.user(name) }

    /** Lists all users. */
    public fun users(): CompletableFuture<List<String>> = future { auth.users() }

    /** Changes the password of a user. */
    public fun changePassword(name: String, password: String): CompletableFuture<Void?> = done { auth.changePassword(name, password) }

    /** Grants a role to a user. */
    public fun grantRole(user: String, role: String): CompletableFuture<Void?> = done { auth.grantRole(user, role) }

    /** Revokes a role from a user. */
    public fun revokeRole(user: String, role: String): CompletableFuture<Void?> = done { auth.revokeRole(user, role) }

    /** Adds a role without permissions. */
    public fun addRole(name: String): CompletableFuture<Void?> = done { auth.addRole(name) }

    /** Deletes a role. */
    public fun deleteRole(name: String): CompletableFuture<Void?> = done { auth.deleteRole(name) }

    /** Reads the permissions of a role. */
    public fun role(name: String): CompletableFuture<List<Permission>> = future { auth.role(name) }

    /** Lists all roles. */
    public fun roles(): CompletableFuture<List<String>> = future { auth.roles() }

    /** Grants a role access to keys. */
    public fun grantPermission(role: String, access: Access, keys: Keys): CompletableFuture<Void?> =
        done { auth.grantPermission(role, access, keys) }

    /** Revokes the permission for exactly these keys from a role. */
    public fun revokePermission(role: String, keys: Keys): CompletableFuture<Void?> = done { auth.revokePermission(role, keys) }
}
