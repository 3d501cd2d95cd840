package io.keystead.spring;

import io.keystead.Endpoint;
import io.keystead.async.Resolver;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.cloud.client.ServiceInstance;

/** The instances of one service. Every request reads them, so they are converted only when the resolver's endpoints change. */
final class FollowedService implements AutoCloseable {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final String serviceId;
    private final Resolver resolver;

    private boolean wasLookedUp;
    private List<Endpoint> converted = List.of();
    private List<ServiceInstance> instances = List.of();

    FollowedService(String serviceId, Resolver resolver) {
        this.serviceId = serviceId;
        this.resolver = resolver;
    }

    synchronized List<ServiceInstance> instances() {
        wasLookedUp = true;
        var endpoints = resolver.getEndpoints();
        // After an outage, `pick` still has the last endpoints while their services register again.
        if (endpoints.isEmpty()) endpoints = Stream.ofNullable(resolver.pick()).toList();
        if (endpoints != converted) {
            instances = endpoints.stream().flatMap(this::convert).toList();
            converted = endpoints;
        }
        // A load balancer may sort or shuffle its list.
        return new ArrayList<>(instances);
    }

    /** Runs {@code listener} whenever the endpoints differ from those of the last lookup. */
    void onChange(Runnable listener) {
        resolver.follow(endpoints -> {
            if (isOutdatedBy(endpoints)) listener.run();
        });
    }

    @Override
    public void close() {
        resolver.close();
    }

    private synchronized boolean isOutdatedBy(List<Endpoint> endpoints) {
        return wasLookedUp && !endpoints.equals(converted);
    }

    private Stream<ServiceInstance> convert(Endpoint endpoint) {
        var instance = KeysteadServiceInstance.of(serviceId, endpoint);
        if (instance.isEmpty() && !converted.contains(endpoint)) {
            LOG.log(Level.WARNING, "Skipping the endpoint \"" + endpoint.getAddress() + "\" of \"" + serviceId + "\": it is not HOST:PORT or a URL");
        }
        return instance.stream();
    }
}
