package host;

import io.keystead.Endpoint;
import io.keystead.WatchEvent;
import io.keystead.async.Client;
import io.keystead.async.Watch;
import java.time.Duration;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Mistakes of a program. They are outside the library's package, so that warnings name them as the caller. */
public final class Mistakes {
    private Mistakes() {}

    public static void keepNothing(Client client) throws Exception {
        client.lock("dropped/lock").lock().get();
        client.tryLock("dropped/try").get();
        client.rwLock("dropped/rw").write().get();
        client.semaphore("dropped/permit", 2).acquire().get();
        client.election("dropped/election").campaign("a").get();
        client.register("kept/service", new Endpoint("10.0.0.1:80", "null")).get();
        client.resolve("dropped/resolver").get();
        client.job("dropped/job", Duration.ofHours(1)).start().get();
        client.session().get().put("ephemeral", "v").get();
    }

    public static CompletableFuture<?> giveUpOnLock(Client client, String name) throws Exception {
        return giveUp(client.lock(name).lock());
    }

    public static CompletableFuture<?> giveUpOnItem(Client client, String name) throws Exception {
        return giveUp(client.queue(name).dequeue());
    }

    private static CompletableFuture<?> giveUp(CompletableFuture<?> future) throws Exception {
        try {
            future.get(1, TimeUnit.MILLISECONDS);
        } catch (TimeoutException expected) {
            return future;
        }
        throw new AssertionError("it did not have to wait");
    }

    /** Its listener fails on a value that is no number, and it does not keep the future. */
    public static void parseEachValue(Watch watch, Queue<Integer> numbers) {
        watch.events(event -> {
            if (event instanceof WatchEvent.Changes revision) {
                revision.getChanges().forEach(change -> numbers.add(Integer.parseInt(change.getValue().toString())));
            }
        });
    }
}
