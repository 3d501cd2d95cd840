import io.keystead.Keys;
import io.keystead.KeysteadException;
import io.keystead.Server;
import io.keystead.WatchEvent;
import io.keystead.async.Owner;
import io.keystead.blocking.Client;
import java.time.Duration;
import java.util.List;

/** Takes a lock, follows a watch, and exits with a lock: by returning, or with an argument by `System.exit`. */
public final class OnWindows {
    private static Object held;

    public static void main(String[] arguments) throws Exception {
        // Closing the last client ends the library's threads, and the next client starts them again.
        try (var client = connect(); var watch = client.async().openWatch(Keys.one("report")).get()) {
            try (var guard = client.lock("locks/report").lock()) {
                guard.put("report", "written by the lock holder");
            }
            var changes = (WatchEvent.Changes) watch.nextBatch().get().get(0);
            check(changes.getChanges().get(0).getValue().toString().equals("written by the lock holder"));
        }
        try (var server = new Server()) {
            server.start();
            check(false);
        } catch (KeysteadException refused) {
            check(refused.getMessage().contains("does not run on Windows"));
        }
        held = connect().lock("exit/java", Owner.ttl(Duration.ofMinutes(10))).lock();
        System.out.println("exits with a lock");
        if (arguments.length > 0) System.exit(0);
    }

    private static Client connect() {
        return new Client(List.of(), options -> options.setFromEnv(true));
    }

    private static void check(boolean condition) {
        if (!condition) throw new AssertionError();
    }
}
