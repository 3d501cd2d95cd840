package io.keystead.spring;

import io.keystead.KeysteadException;
import java.lang.System.Logger.Level;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

/** The service registry for reactive callers. Each subscription makes a new lookup. */
final class KeysteadReactiveDiscoveryClient implements ReactiveDiscoveryClient {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final ServiceCatalog catalog;

    KeysteadReactiveDiscoveryClient(ServiceCatalog catalog) {
        this.catalog = catalog;
    }

    @Override
    public String description() {
        return "Keystead Reactive Discovery Client";
    }

    /** A failure is only logged: Spring asks all discovery clients at once, and an error would discard the others' instances. */
    @Override
    public Flux<ServiceInstance> getInstances(String serviceId) {
        return Mono.fromFuture(() -> catalog.instances(serviceId))
                .doOnError(failure -> LOG.log(Level.ERROR, "Cannot resolve the service \"" + serviceId + "\": " + failure.getMessage()))
                .onErrorComplete(KeysteadException.class)
                .flatMapIterable(instances -> instances);
    }

    @Override
    public Flux<String> getServices() {
        return Mono.fromFuture(catalog::serviceIds).flatMapIterable(ids -> ids);
    }

    @Override
    public int getOrder() {
        return DEFAULT_ORDER + 1;
    }
}
