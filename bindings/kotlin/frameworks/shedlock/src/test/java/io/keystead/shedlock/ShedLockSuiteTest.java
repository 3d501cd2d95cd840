package io.keystead.shedlock;

import static org.assertj.core.api.Assertions.assertThat;

import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.time.Duration;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.ExtendWith;

/** The tests that ShedLock runs on its own providers. They sleep, and fail if the machine stalls for two seconds. */
@ExtendWith(KeysteadExtension.class)
@EnabledIfEnvironmentVariable(named = "KEYSTEAD_TEST_LONG", matches = ".+", disabledReason = "only the long run has it")
@Timeout(600)
class ShedLockSuiteTest extends AbstractExtensibleLockProviderIntegrationTest {
    private Client client;

    @BeforeEach
    void connect(Client client) {
        this.client = client;
    }

    @Override
    protected ExtensibleLockProvider getLockProvider() {
        return new KeysteadLockProvider(client);
    }

    @Override
    protected void assertLocked(String name) {
        assertThat(client.get("shedlock/" + name)).isNotNull();
    }

    @Override
    protected void assertUnlocked(String name) {
        assertThat(client.get("shedlock/" + name)).isNull();
    }

    /** The default leaves 50 ms for a write to the disk. This is still less than the server's shortest lease. */
    @Override
    protected void doTestTimeout(Duration lockAtMostFor) throws InterruptedException {
        super.doTestTimeout(Duration.ofMillis(800));
    }

    /** The default leaves 100 ms for a write to the disk. */
    @Override
    protected void doTestShouldLockAtLeastFor(int sleepMillis) throws InterruptedException {
        super.doTestShouldLockAtLeastFor(800);
    }
}
