import io.grpc.NameResolver;
import io.grpc.Status;
import io.grpc.SynchronizationContext;
import io.keystead.Endpoint;
import io.keystead.Keys;
import io.keystead.KeysteadException;
import io.keystead.LeaderEvent;
import io.keystead.RegistrationState;
import io.keystead.async.Client;
import io.keystead.async.Owner;
import io.keystead.grpc.RegistryNameResolverProvider;
import java.net.InetSocketAddress;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** A follower in Java. ../followers.py describes what it does. */
public final class Follower {
    private static final Duration TTL = Duration.ofSeconds(2);
    private static final ScheduledExecutorService TIMER = Executors.newSingleThreadScheduledExecutor();

    private Follower() {}

    public static void main(String[] arguments) throws Exception {
        try (var client = new Client(List.of(arguments[0]), options -> {
            options.setUser("follower");
            options.setPassword("secret");
        })) {
            follow(client, arguments[1]);
        } finally {
            TIMER.shutdownNow();
        }
    }

    private static void follow(Client client, String name) throws Exception {
        var own = new Endpoint("10.0.0.1:80", client.get("metadata").get().getValue().toString());
        var registration = client.register("services/" + name, own, TTL).get();
        var resolver = client.resolve("services/api").get();
        var cache = client.cache(Keys.prefix("config/")).get();
        var names = nameResolver(client);
        client.resolve("services/api").get().follow(endpoints -> report("listener", endpoints.get(0).getMetadata()));
        resolver.followError(error -> report("resolver.error", message(error)));
        untilEnded("resolver", resolver.follow(endpoints -> report("resolver", endpoints.get(0).getMetadata())));
        untilEnded("cache", cache.subscribe(event -> report("cache", cache.get("config/value").getValue())));
        untilEnded("registration", registration.follow(
            state -> report("registration", state instanceof RegistrationState.Registered ? "registered" : "stale")));
        var observer = repeated("observer", () -> client.election("elections/observed").observe(
            event -> report("observer", event instanceof LeaderEvent.Leader leader ? leader.getKv().getValue() : "stale")));
        var candidate = repeated("candidate", () -> client.election("elections/" + name, Owner.ttl(TTL)).keepLeading(name, leadership -> {
            report("candidate", "leads");
            try {
                Thread.sleep(Long.MAX_VALUE);
            } finally {
                report("candidate", "stale");
            }
        }));
        TIMER.scheduleWithFixedDelay(() -> {
            report("cache.error", message(cache.getError()));
            // A channel does this while its servers do not respond.
            names.refresh();
        }, 0, 100, TimeUnit.MILLISECONDS);

        for (var input = new Scanner(System.in); input.hasNext();) {
            if (input.next().equals("gc")) {
                System.gc();
                Thread.sleep(200);
                report("gc", "done");
                continue;
            }
            names.shutdown();
            resolver.close();
            cache.close();
            registration.close();
            observer.cancel(true);
            candidate.cancel(true);
            while (client.election("elections/" + name).leader().get() != null) Thread.sleep(50);
            report("observer", "ended");
            report("candidate", "ended");
        }
    }

    private static void untilEnded(String what, CompletableFuture<?> following) {
        following.whenComplete((none, failure) -> report(what, "ended"));
    }

    /** Starts the call again after each failure, until the result is cancelled. */
    private static CompletableFuture<Void> repeated(String what, Supplier<CompletableFuture<?>> call) {
        var result = new CompletableFuture<Void>();
        start(what, call, result);
        return result;
    }

    private static void start(String what, Supplier<CompletableFuture<?>> call, CompletableFuture<Void> result) {
        var running = call.get();
        result.whenComplete((none, cancelled) -> running.cancel(true));
        running.whenComplete((none, failure) -> {
            if (result.isDone()) return;
            report(what, "stale");
            TIMER.schedule(() -> start(what, call, result), 200, TimeUnit.MILLISECONDS);
        });
    }

    private static NameResolver nameResolver(Client client) {
        var unused = NameResolver.Args.newBuilder().setDefaultPort(1).setProxyDetector(address -> null)
            .setSynchronizationContext(new SynchronizationContext((thread, failure) -> {}))
            .setServiceConfigParser(new NameResolver.ServiceConfigParser() {
                @Override
                public NameResolver.ConfigOrError parseServiceConfig(Map<String, ?> config) {
                    return null;
                }
            });
        var names = new RegistryNameResolverProvider(client).newNameResolver(URI.create("keystead:///services/api"), unused.build());
        names.start(new NameResolver.Listener2() {
            @Override
            @SuppressWarnings("deprecation")
            public void onResult(NameResolver.ResolutionResult result) {
                report("grpc", ((InetSocketAddress) result.getAddresses().get(0).getAddresses().get(0)).getPort());
            }

            @Override
            public void onError(Status status) {
                report("grpc", "stale");
            }
        });
        return names;
    }

    private static String message(KeysteadException error) {
        return error == null ? "none" : error.getMessage();
    }

    private static void report(String what, Object state) {
        System.out.println(what + " " + state);
    }
}
