package io.keystead.shedlock;

import static java.time.Duration.ZERO;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** Holders that die, overstay or are interrupted, which ShedLock's own tests leave out. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class KeysteadLockProviderTest {
    private static Optional<SimpleLock> lock(Client client, Duration atMost, Duration atLeast) {
        return new KeysteadLockProvider(client).lock(new LockConfiguration(Instant.now(), "report", atMost, atLeast));
    }

    @Test
    void the_lock_of_a_holder_that_is_gone_ends(Client client, Server server) throws Exception {
        try (var gone = new Client(server.getEndpoint())) {
            lock(gone, ofHours(1), ofSeconds(1)).orElseThrow().unlock();
        }
        while (lock(client, ofHours(1), ZERO).isEmpty()) Thread.sleep(50);
    }

    @Test
    void the_shortest_time_outlasts_the_holder(Client client, Server server) {
        try (var gone = new Client(server.getEndpoint())) {
            lock(gone, ofHours(2), ofHours(1)).orElseThrow().unlock();
        }
        assertThat(lock(client, ofHours(1), ZERO)).isEmpty();
    }

    @Test
    void a_holder_that_has_lost_its_key_leaves_the_next_one_alone(Client client) {
        var unlocking = lock(client, ofHours(1), ZERO).orElseThrow();
        client.delete("shedlock/report");
        var lingering = lock(client, ofHours(1), ofHours(1)).orElseThrow();
        client.delete("shedlock/report");
        var extending = lock(client, ofHours(1), ZERO).orElseThrow();
        client.delete("shedlock/report");
        assertThat(lock(client, ofHours(1), ZERO)).isPresent();
        var next = client.get("shedlock/report");

        unlocking.unlock();
        lingering.unlock();
        assertThat(extending.extend(ofHours(2), ZERO)).isEmpty();
        assertThat(client.get("shedlock/report")).isEqualTo(next);
    }

    @Test
    void an_interrupted_thread_unlocks_an_extended_lock(Client client) {
        var extended = lock(client, ofHours(1), ZERO).orElseThrow().extend(ofHours(2), ZERO).orElseThrow();
        assertThat(lock(client, ofHours(1), ZERO)).isEmpty();
        Thread.currentThread().interrupt();
        extended.unlock();
        assertThat(Thread.interrupted()).isTrue();
        assertThat(client.get("shedlock/report")).isNull();
    }

    @Test
    void an_outage_is_not_reported_as_a_busy_lock(Client client, Server server) {
        server.kill();
        assertThatThrownBy(() -> lock(client.withOptions(Duration.ofMillis(100)), ofHours(1), ZERO))
                .isInstanceOf(LockException.class)
                .hasMessageContaining("shedlock/report");
    }
}
