package application;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.when;

import io.keystead.Bytes;
import io.keystead.Check;
import io.keystead.CompareFailedException;
import io.keystead.Condition;
import io.keystead.ErrorKind;
import io.keystead.Header;
import io.keystead.KeyValue;
import io.keystead.Keys;
import io.keystead.KeysteadException;
import io.keystead.RangeResult;
import io.keystead.Tick;
import io.keystead.async.Delete;
import io.keystead.async.Get;
import io.keystead.async.Owner;
import io.keystead.async.Put;
import io.keystead.async.Txn;
import io.keystead.blocking.Client;
import java.io.File;
import java.lang.reflect.Modifier;
import java.time.Duration;
import java.util.List;
import java.util.jar.JarFile;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** An application's unit tests need no server. */
class MockTest {
    @Test
    void a_mock_matches_requests_and_returns_records() {
        var client = mock(Client.class);
        var kv = KeyValue.of(new Bytes("nodes/1"), new Bytes("up"), 2, 3, 1, 77);
        when(client.range(Keys.prefix("nodes/"))).thenReturn(new RangeResult(Header.of(1, 1, 3, 1), List.of(kv), false, 1));
        when(client.put(new Put("nodes/1", "up").lease(77), Condition.Missing.INSTANCE)).thenThrow(new CompareFailedException("taken", kv));
        when(client.put(new Bytes("k"), new Bytes("v"))).thenThrow(new KeysteadException(ErrorKind.UNAVAILABLE, "down"));

        long lease = client.range(Keys.prefix("nodes/")).getKvs().get(0).getLeaseId();
        assertThrows(CompareFailedException.class, () -> client.put(new Put("nodes/1", "up").lease(lease), Condition.Missing.INSTANCE));
        assertThrows(KeysteadException.class, () -> client.put(new Bytes("k"), new Bytes("v")));
        assertNull(client.range(Keys.one("nodes/")));
    }

    @Test
    void arguments_are_equal_if_their_contents_are() {
        var arguments = distinctArguments();
        var copies = distinctArguments();
        assertEquals(arguments.hashCode(), copies.hashCode());
        for (int index = 0; index < arguments.size(); index++) assertEquals(index, copies.indexOf(arguments.get(index)));
    }

    private static List<Object> distinctArguments() {
        var second = Duration.ofSeconds(1);
        return List.of(
                Keys.one("a"), Keys.prefix("a"), Keys.from("a"), Keys.between("a", "b"),
                new Put("a", "1"), new Put("a", "2"), new Put("a", "1").lease(1), new Put("a", "1").prevKv(),
                new Delete("a"), new Delete("a").prevKv(), new Get("a"), new Get(Keys.one("a"), options -> options.setLimit(1)),
                new Txn().then(new Get("a")), new Txn().otherwise(new Get("a")),
                new Txn().whenAll(Txn.key(new Bytes("a")).missing()), new Txn().whenAll(Txn.key("a").exists()),
                Owner.SHARED, Owner.ttl(second), Tick.clock(), Tick.clock(second),
                Check.url("tcp://127.0.0.1:80"), Check.url("tcp://127.0.0.1:80").interval(second));
    }

    /** Kotlin hides a constructor from Java if a parameter has a value class, such as a revision. */
    @Test
    void java_can_build_every_record() throws Exception {
        // The first has Condition.modRevision, and Java gets the others as their counterparts in io.keystead.async.
        var exempt = List.of("Condition$ModRevision", "Lag", "TimeToLive", "JobStatus");
        int records = 0;
        try (var jar = new JarFile(new File(Keys.class.getProtectionDomain().getCodeSource().getLocation().toURI()))) {
            for (var entry : jar.stream().filter(each -> each.getName().matches("io/keystead/(async/)?[^/]+\\.class")).toList()) {
                var name = entry.getName().replace("io/keystead/", "").replace(".class", "").replace('/', '.');
                var type = Class.forName("io.keystead." + name, false, getClass().getClassLoader());
                if (exempt.contains(name) || !Modifier.isPublic(type.getModifiers())) continue;
                var methods = Stream.of(type.getDeclaredMethods()).map(method -> method.getName().split("-")[0]).toList();
                if (!methods.contains("copy")) continue;
                assertTrue(methods.contains("of") || Stream.of(type.getConstructors()).anyMatch(each -> !each.isSynthetic()), name);
                records++;
            }
        }
        assertTrue(records > 30);
    }
}
