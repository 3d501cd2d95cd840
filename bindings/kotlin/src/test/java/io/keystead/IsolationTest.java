package io.keystead;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;

import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.util.concurrent.CyclicBarrier;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

/** What one test does with the arguments from {@link KeysteadExtension} harms no other test. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class IsolationTest {
    private static final CyclicBarrier BOTH = new CyclicBarrier(2);

    @RepeatedTest(2)
    void a_test_may_close_its_client(Client client) {
        try (client) {
            assertNull(client.get("k"));
            client.put("k", "v");
        }
    }

    @RepeatedTest(2)
    void a_test_may_kill_its_member(Client client, Server server) {
        assertNull(client.get("k"));
        client.put("k", "v");
        server.kill();
    }

    @RepeatedTest(2)
    @Execution(ExecutionMode.CONCURRENT)
    void parallel_tests_have_a_store_each(Client client) throws Exception {
        client.put(Thread.currentThread().getName(), "v");
        BOTH.await();
        assertEquals(1, client.range(Keys.getAll()).getCount());
    }

    @Nested
    class WithConstructor {
        private final Client field;

        WithConstructor(Client client) {
            field = client;
        }

        @RepeatedTest(2)
        void the_constructor_gets_the_client_of_the_test(Client client) {
            assertNull(field.get("k"));
            field.put("k", "v");
            assertNotNull(client.get("k"));
            field.close();
        }
    }

    @Nested
    class WithSharedMember {
        private static Client shared;

        @BeforeAll
        static void connect(Client client) {
            shared = client;
        }

        @RepeatedTest(2)
        void the_member_of_a_class_is_emptied_after_each_test(Client client) {
            try (client) {
                assertNull(shared.get("k"));
                client.put("k", "v");
                assertNotNull(shared.get("k"));
            }
        }
    }
}
