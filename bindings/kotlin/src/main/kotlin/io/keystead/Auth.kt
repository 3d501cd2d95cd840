package io.keystead

import io.keystead.internal.Reply
import io.keystead.internal.await
import io.keystead.internal.done

/** Users, roles and permissions. */
public class Auth internal constructor(private val client: Client) {
    /** Enables authentication. Needs a user `root` with the role `root`. */
    public suspend fun enable(): Unit = client.request("Client.enableAuth").done()

    /** Disables authentication. */
    public suspend fun disable(): Unit = client.request("Client.disableAuth").done()

    /** Reads whether authentication is on. */
    public suspend fun status(): AuthStatus = client.request("Client.authStatus").await { AuthStatus(flag(), long()) }

    /** Adds a user. Without a password, the user can log in only with a TLS certificate. */
    public suspend fun addUser(name: String, password: String? = null): Unit =
        client.request("Client.addUser").text(name).optional(password) { text(it) }.done()

    /** Deletes a user. */
    public suspend fun deleteUser(name: String): Unit = client.request("Client.deleteUser").text(name).done()

    /** Reads the roles of a user. */
    public suspend fun user(name: String): List<String> = client.request("Client.user").text(name).await { list { text() } }

    /** Lists all users. */
    public suspend fun users(): List<String> = client.request("Client.users").await { list { text() } }

    /** Changes the password of a user. */
    public suspend fun changePassword(name: String, password: String): Unit =
        client.request("Client.changePassword").text(name).text(password).done()

    /** Grants a role to a user. */
    public suspend fun grantRole(user: String, role: String): Unit = client.request("Client.grantRole").text(user).text(role).done()

    /** Revokes a role from a user. */
    public suspend fun revokeRole(user: String, role: String): Unit = client.request("Client.revokeRole").text(user).text(role).done()

    /** Adds a role without permissions. */
    public suspend fun addRole(name: String): Unit = client.request("Client.addRole").text(name).done()

    /** Deletes a role. */
    public suspend fun deleteRole(name: String): Unit = client.request("Client.deleteRole").text(name).done()

    /** Reads the permissions of a role. */
    public suspend fun role(name: String): List<Permission> =
        client.request("Client.role").text(name).await { list { Permission.read(this) } }

    /** Lists all roles. */
    public suspend fun roles(): List<String> = client.request("Client.roles").await { list { text() } }

    /** Grants a role access to keys. */
    public suspend fun grantPermission(role: String, access: Access, keys: Keys): Unit =
        client.request("Client.grantPermission").text(role).text(access.nativeName).keys(keys).done()

    /** Revokes the permission for exactly these keys from a role. */
    public suspend fun revokePermission(role: String, keys: Keys): Unit =
        client.request("Client.revokePermission").text(role).keys(keys).done()
}

/** Whether authentication is on. [revision] counts the changes to users and roles. */
public data class AuthStatus(val enabled: Boolean, val revision: Long)

/** What a permission allows. */
public enum class Access(internal val nativeName: String) {
    READ("read"),
    WRITE("write"),
    READ_WRITE("readwrite"),
}

/** A permission for the keys from [key] up to [end]. An empty end means only [key], and a zero byte all keys from there on. */
public data class Permission(val access: Access, val key: Bytes, val end: Bytes) {
    internal companion object {
        fun read(reply: Reply): Permission {
            val name = reply.text()
            return Permission(Access.entries.first { it.nativeName == name }, reply.bytes(), reply.bytes())
        }
    }
}
