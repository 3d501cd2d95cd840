package io.keystead.spring;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;

/** The service registry for blocking callers. A call waits at most for the client's deadline. */
final class KeysteadDiscoveryClient implements DiscoveryClient {
    private final ServiceCatalog catalog;

    KeysteadDiscoveryClient(ServiceCatalog catalog) {
        this.catalog = catalog;
    }

    @Override
    public String description() {
        return "Keystead Discovery Client";
    }

    @Override
    public List<ServiceInstance> getInstances(String serviceId) {
        return await(catalog.instances(serviceId));
    }

    @Override
    public List<String> getServices() {
        return await(catalog.serviceIds());
    }

    /** After the other discovery clients, whose services then do not depend on this cluster. */
    @Override
    public int getOrder() {
        return DEFAULT_ORDER + 1;
    }

    private static <T> T await(CompletableFuture<T> result) {
        try {
            return result.join();
        } catch (CompletionException failure) {
            throw failure.getCause() instanceof RuntimeException cause ? cause : failure;
        }
    }
}
