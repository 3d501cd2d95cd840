package io.keystead.grpc

import io.grpc.NameResolver
import io.grpc.NameResolverProvider
import io.keystead.Client
import java.net.URI
import java.net.URLDecoder

/**
 * Lets grpc-java find a service's servers in the registry, by a target such as `keystead:///services/api`. The application must depend on
 * gRPC itself, and keep the client open for as long as it has such channels.
 *
 * ```java
 * NameResolverRegistry.getDefaultRegistry().register(new RegistryNameResolverProvider(client));
 * var channel = Grpc.newChannelBuilder("keystead:///services/api", credentials).defaultLoadBalancingPolicy("round_robin").build();
 * ```
 *
 * The last part of the service's name, here `api`, is the channel's authority, which TLS expects in the servers' certificates.
 * With a query such as `?tag=primary&tag=v2`, the channel has only the servers with all of these tags.
 *
 * @param scheme distinguishes the providers of several clusters
 */
public class RegistryNameResolverProvider @JvmOverloads constructor(private val client: Client, private val scheme: String = SCHEME) :
    NameResolverProvider() {
    /** A provider that uses the client with futures. */
    @JvmOverloads
    public constructor(client: io.keystead.async.Client, scheme: String = SCHEME) : this(client.client, scheme)

    /** A provider that uses the blocking client. */
    @JvmOverloads
    public constructor(client: io.keystead.blocking.Client, scheme: String = SCHEME) : this(client.async(), scheme)

    override fun newNameResolver(target: URI, args: NameResolver.Args): NameResolver? {
        if (!scheme.equals(target.scheme, ignoreCase = true)) return null
        val service = target.path.orEmpty().removePrefix("/")
        require(target.authority == null && service.isNotEmpty() && !service.endsWith("/")) {
            "the target $target must have the form $scheme:///SERVICE, with three slashes"
        }
        val tags = target.rawQuery.orEmpty().split('&').filter { it.startsWith(TAG) }
        return RegistryNameResolver(client, service, tags.map { URLDecoder.decode(it.removePrefix(TAG), "UTF-8") })
    }

    override fun getDefaultScheme(): String = scheme

    override fun isAvailable(): Boolean = true

    /** The provider with the highest priority gets the targets without a scheme, and they must stay with DNS. */
    override fun priority(): Int = 0
}

private const val SCHEME = "keystead"
private const val TAG = "tag="
