package io.keystead.spring;

import io.keystead.async.Client;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import org.springframework.cloud.client.ServiceInstance;

/** The services below a prefix, for both discovery clients. It follows a service from its first lookup on, and never blocks. */
final class ServiceCatalog implements AutoCloseable {
    /** Each service costs a watch stream, and a gateway may take service ids from its requests. */
    private static final int MAX_SERVICES = 1000;

    private final Client client;
    private final String prefix;
    private final ServiceListing listing;
    private final AtomicLong version = new AtomicLong();

    /** By service id, the least recently used first. */
    private final Map<String, CompletableFuture<FollowedService>> followed = new LinkedHashMap<>(16, 0.75f, true);

    ServiceCatalog(Client client, String prefix) {
        this.client = client;
        this.prefix = prefix.isEmpty() || prefix.endsWith("/") ? prefix : prefix + "/";
        this.listing = new ServiceListing(client, this.prefix, version::incrementAndGet);
    }

    /** Cancelling the result does not affect other lookups of the service. */
    CompletableFuture<List<ServiceInstance>> instances(String serviceId) {
        return follow(serviceId).thenApply(FollowedService::instances);
    }

    /** For a user who may not read the whole prefix, these are the services that it has looked up. */
    CompletableFuture<List<String>> serviceIds() {
        return listing.read().thenApply(ids -> ids.orElseGet(this::followedIds));
    }

    /** Grows whenever an earlier result may be outdated. */
    long version() {
        return version.get();
    }

    @Override
    public synchronized void close() {
        listing.close();
        List.copyOf(followed.keySet()).forEach(this::drop);
    }

    private synchronized List<String> followedIds() {
        return followed.entrySet().stream()
                .filter(entry -> entry.getValue().isDone() && !entry.getValue().isCompletedExceptionally())
                .map(Map.Entry::getKey)
                .sorted()
                .toList();
    }

    private synchronized CompletableFuture<FollowedService> follow(String serviceId) {
        var service = followed.get(serviceId);
        if (service == null || service.isCompletedExceptionally()) {
            service = client.resolve(prefix + serviceId, options -> options.setExact(true))
                    .thenApply(resolver -> new FollowedService(serviceId, resolver));
            followed.put(serviceId, service);
            service.thenAccept(opened -> {
                opened.onChange(version::incrementAndGet);
                if (listing.isDenied()) version.incrementAndGet();
            });
            if (followed.size() > MAX_SERVICES) drop(followed.keySet().iterator().next());
        }
        return service;
    }

    private void drop(String serviceId) {
        followed.remove(serviceId).thenAccept(FollowedService::close);
    }
}
