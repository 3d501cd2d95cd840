package io.keystead.spring;

import io.keystead.async.Client;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.springframework.cloud.client.ServiceInstance;

/** The services below a prefix, for both discovery clients. It follows a service from its first lookup on, and never blocks. */
final class ServiceCatalog implements AutoCloseable {
    /** Each service costs a watch stream, and a gateway may take service ids from its requests. */
    private static final int MAX_SERVICES = 1000;

    private final Client client;
    private final String prefix;

    /** By service id, the least recently used first. */
    private final Map<String, CompletableFuture<FollowedService>> followed = new LinkedHashMap<>(16, 0.75f, true);

    ServiceCatalog(Client client, String prefix) {
        this.client = client;
        this.prefix = prefix.isEmpty() || prefix.endsWith("/") ? prefix : prefix + "/";
    }

    /** Cancelling the result does not affect other lookups of the service. */
    CompletableFuture<List<ServiceInstance>> instances(String serviceId) {
        return follow(serviceId).thenApply(FollowedService::instances);
    }

    CompletableFuture<List<String>> serviceIds() {
        return client.services(prefix).thenApply(all -> all.stream().map(service -> service.getName().substring(prefix.length())).toList());
    }

    @Override
    public synchronized void close() {
        List.copyOf(followed.keySet()).forEach(this::drop);
    }

    private synchronized CompletableFuture<FollowedService> follow(String serviceId) {
        var service = followed.get(serviceId);
        if (service == null || service.isCompletedExceptionally()) {
            service = client.resolve(prefix + serviceId, options -> options.setExact(true))
                    .thenApply(resolver -> new FollowedService(serviceId, resolver));
            followed.put(serviceId, service);
            if (followed.size() > MAX_SERVICES) drop(followed.keySet().iterator().next());
        }
        return service;
    }

    private void drop(String serviceId) {
        followed.remove(serviceId).thenAccept(FollowedService::close);
    }
}
