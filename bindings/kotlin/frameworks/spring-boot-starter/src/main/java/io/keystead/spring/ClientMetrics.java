package io.keystead.spring;

import io.keystead.ConnectionStatus;
import io.keystead.KeysteadException;
import io.keystead.blocking.Client;
import io.micrometer.core.instrument.FunctionCounter;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.util.function.ToDoubleFunction;

/** Exports the client's connection status as the meters {@code keystead.client.*}. */
class ClientMetrics implements MeterBinder {
    private final Client client;
    private volatile ConnectionStatus last;

    ClientMetrics(Client client) {
        this.client = client;
    }

    @Override
    public void bindTo(MeterRegistry registry) {
        last = client.connectionStatus();
        Gauge.builder("keystead.client.connected", this, it -> it.status().getConnected() ? 1 : 0)
            .description("Whether the cluster is available")
            .register(registry);
        count(registry, "calls", "Requests that have ended", ConnectionStatus::getCalls);
        count(registry, "failures", "Requests that ended with an error", ConnectionStatus::getFailures);
        count(registry, "reconnections", "Connections that replaced a lost one", ConnectionStatus::getReconnections);
        count(registry, "lost.sessions", "Sessions that ended without being closed", ConnectionStatus::getLostSessions);
    }

    private void count(MeterRegistry registry, String name, String description, ToDoubleFunction<ConnectionStatus> field) {
        FunctionCounter.builder("keystead.client." + name, this, it -> field.applyAsDouble(it.status()))
            .description(description)
            .register(registry);
    }

    private ConnectionStatus status() {
        try {
            last = client.connectionStatus();
        } catch (KeysteadException closed) {
            // A registry publishes once more when it stops, which may be after the client has.
        }
        return last;
    }
}
