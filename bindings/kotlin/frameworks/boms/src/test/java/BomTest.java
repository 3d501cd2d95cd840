import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.NameResolver;
import io.grpc.Status;
import io.grpc.SynchronizationContext;
import io.keystead.Check;
import io.keystead.Endpoint;
import io.keystead.Keys;
import io.keystead.blocking.Client;
import io.keystead.grpc.RegistryNameResolverProvider;
import io.keystead.junit.KeysteadExtension;
import java.net.URI;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** Uses every dependency of the jar: JNA, Kotlin and its coroutines, JUnit and gRPC. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class BomTest {
    @Test
    void calls_locks_listeners_and_leaders_work(Client client) throws Exception {
        client.lock("lock").withLock(guard -> guard.put("config/limit", "1"));
        assertTrue(client.job("job", Duration.ofHours(1)).run(run -> run.setOutput("done")));
        var told = new CompletableFuture<>();
        var led = new CompletableFuture<>();
        try (var cache = client.async().cache(Keys.prefix("config/")).get();
                var candidacy = client.election("election").keepLeading("me", led::complete)) {
            cache.subscribe(told::complete);
            CompletableFuture.allOf(told, led).get();
            assertEquals("1", cache.get("config/limit").getValue().toString());
        }
    }

    @Test
    void grpc_finds_an_endpoint_with_a_check(Client client) throws Exception {
        var found = new CompletableFuture<NameResolver.ResolutionResult>();
        var resolver = new RegistryNameResolverProvider(client).newNameResolver(URI.create("keystead:///api"), grpcArguments());
        var check = Check.blocking(() -> true).timeout(Duration.ofMinutes(1));
        try (var registration = client.register("api", new Endpoint("127.0.0.1:1"), check)) {
            resolver.start(new NameResolver.Listener2() {
                @Override
                public void onResult(NameResolver.ResolutionResult result) {
                    found.complete(result);
                }

                @Override
                public void onError(Status status) {
                    found.completeExceptionally(status.asException());
                }
            });
            assertEquals(1, found.get().getAddresses().size());
        } finally {
            resolver.shutdown();
        }
    }

    private static NameResolver.Args grpcArguments() {
        return NameResolver.Args.newBuilder()
                .setDefaultPort(443)
                .setProxyDetector(address -> null)
                .setSynchronizationContext(new SynchronizationContext((thread, failure) -> failure.printStackTrace()))
                .setServiceConfigParser(new NameResolver.ServiceConfigParser() {
                    @Override
                    public NameResolver.ConfigOrError parseServiceConfig(Map<String, ?> config) {
                        return NameResolver.ConfigOrError.fromConfig(config);
                    }
                })
                .build();
    }
}
