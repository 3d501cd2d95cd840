package io.keystead

import io.grpc.CallOptions
import io.grpc.Grpc
import io.grpc.InsecureChannelCredentials
import io.grpc.ManagedChannel
import io.grpc.MethodDescriptor
import io.grpc.NameResolverRegistry
import io.grpc.ServerServiceDefinition
import io.grpc.Status
import io.grpc.StatusRuntimeException
import io.grpc.health.v1.HealthCheckResponse.ServingStatus
import io.grpc.netty.NettyServerBuilder
import io.grpc.protobuf.services.HealthStatusManager
import io.grpc.stub.ClientCalls
import io.grpc.stub.ServerCalls
import io.keystead.grpc.RegistryNameResolverProvider
import io.keystead.grpc.socketAddresses
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertThrows
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import java.io.File
import java.io.InputStream
import java.net.InetSocketAddress
import java.net.URI
import java.util.concurrent.TimeUnit.SECONDS

/** Channels of grpc-java find real servers in the registry. */
class GrpcTest(kind: Kind) : Scenarios(kind) {
    /** A server that responds with its name. */
    private inner class Backend(name: String) {
        val health = HealthStatusManager()
        private val naming = ServerCalls.asyncUnaryCall<String, String> { _, response ->
            response.onNext(name)
            response.onCompleted()
        }
        private val server = NettyServerBuilder.forAddress(InetSocketAddress("127.0.0.1", 0))
            .addService(ServerServiceDefinition.builder("test.Backend").addMethod(NAME, naming).build())
            .addService(health.healthService)
            .build()
            .start()

        init {
            AutoCloseable { server.shutdownNow() }.closing()
        }

        suspend fun register(service: String = "services/api", host: String = "127.0.0.1"): Registration {
            val check = Check.url("grpc://127.0.0.1:${server.port}").eager()
            return other.register(service, Endpoint("$host:${server.port}"), check, LONG).closing()
        }
    }

    private fun channel(target: String = "keystead:///services/api", through: Client = client): ManagedChannel {
        val provider = RegistryNameResolverProvider(io.keystead.blocking.Client(through))
        NameResolverRegistry.getDefaultRegistry().register(provider)
        AutoCloseable { NameResolverRegistry.getDefaultRegistry().deregister(provider) }.closing()
        val builder = Grpc.newChannelBuilder(target, InsecureChannelCredentials.create()).defaultLoadBalancingPolicy("round_robin")
        return builder.build().also { AutoCloseable(it::shutdownNow).closing() }
    }

    private fun ManagedChannel.ask(options: CallOptions = CallOptions.DEFAULT) =
        ClientCalls.blockingUnaryCall(this, NAME, options.withDeadlineAfter(100, SECONDS), "")

    private suspend fun ManagedChannel.reaches(vararg names: String) = until { List(6) { ask() }.toSet() == names.toSet() }

    private fun ManagedChannel.refusal() = assertThrows(StatusRuntimeException::class.java) { ask() }.status

    @Test
    fun a_channel_follows_the_healthy_servers_and_loses_no_call() = scenario {
        val (a, b, c) = listOf("a", "b", "c").map(::Backend)
        val first = a.register()
        b.register(host = "localhost")
        c.register("services/api/admin")
        for (useless in listOf("unix:/run/api", "no-port", ":80", "127.0.0.1:70000")) {
            other.register("services/api", Endpoint(useless), LONG).closing()
        }
        val channel = channel()
        assertEquals("api", channel.authority())
        channel.reaches("a", "b")
        b.health.setStatus("", ServingStatus.NOT_SERVING)
        channel.reaches("a")
        b.health.setStatus("", ServingStatus.SERVING)
        channel.reaches("a", "b")
        first.withdraw()
        channel.reaches("b")
    }

    @Test
    fun a_registration_means_the_same_as_to_other_callers() {
        for (case in File("../../client/tests/endpoints.tsv").readLines().filterNot { it.startsWith('#') }) {
            val (address, metadata, target) = case.split('\t')
            val expected = if (target == "-") null else URI(target).run { InetSocketAddress(host, port) }
            assertEquals(expected, socketAddresses(Endpoint(address, metadata)).firstOrNull(), case)
        }
    }

    @Test
    fun a_service_without_servers_is_unavailable_until_one_registers() = scenario {
        val channel = channel()
        val status = channel.refusal()
        assertEquals(Status.Code.UNAVAILABLE, status.code)
        assertTrue("\"services/api\" has no healthy endpoint" in "${status.description}", status.description)
        Backend("late").register()
        assertEquals("late", channel.ask(CallOptions.DEFAULT.withWaitForReady()))
    }

    @Test
    fun a_target_with_a_tag_reaches_only_its_servers() = scenario {
        Backend("a").register()
        val untagged = other.services("services/").single().healthy.single().endpoint
        val channel = channel("keystead:///services/api?tag=new%20one")
        assertEquals(Status.Code.UNAVAILABLE, channel.refusal().code)
        other.register("services/api", untagged.withTags("new one"), LONG).closing()
        assertEquals("a", channel.ask(CallOptions.DEFAULT.withWaitForReady()))
    }

    @Test
    fun a_channel_that_ends_closes_its_resolver() = scenario {
        Backend("a").register()
        client.get("k")
        val before = objects()
        channel().apply { reaches("a") }.shutdown()
        until { objects() <= before }
    }

    @Test
    fun a_target_needs_its_scheme_and_three_slashes() {
        val wrong = assertThrows(IllegalArgumentException::class.java) { channel("keystead://services/api") }
        assertTrue("keystead:///SERVICE" in "${wrong.message}", wrong.message)
        assertEquals("dns", NameResolverRegistry.getDefaultRegistry().defaultScheme)
    }

    @Test
    fun a_call_fails_with_the_error_of_the_client() {
        val status = channel(through = kind.shared.client().apply { close() }).refusal()
        assertTrue("cannot be resolved: the client was closed" in "${status.description}", status.description)
    }

    private object Text : MethodDescriptor.Marshaller<String> {
        override fun stream(value: String) = value.byteInputStream()

        override fun parse(stream: InputStream) = stream.reader().readText()
    }

    private companion object {
        val NAME: MethodDescriptor<String, String> = MethodDescriptor.newBuilder(Text, Text)
            .setType(MethodDescriptor.MethodType.UNARY)
            .setFullMethodName("test.Backend/Name")
            .build()
    }
}
