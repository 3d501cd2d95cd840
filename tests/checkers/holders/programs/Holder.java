import io.keystead.LockTimeoutException;
import io.keystead.async.Client;
import io.keystead.async.Guard;
import io.keystead.async.Lock;
import io.keystead.async.Owner;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.locks.LockSupport;

/**
 * A holder in Java: {@code Holder LOCK TTL_SECS}. ../journal.py describes its commands and events.
 *
 * <p>It works on a thread of its own under {@code withLock}. Cancelling that future does not stop the thread.
 */
public final class Holder {
    private static final Duration STEP = Duration.ofMillis(20);
    private static final int STEPS_TO_STOP = 5;

    private final String number;
    private final CompletableFuture<Void> call;
    private volatile CompletableFuture<Void> work = CompletableFuture.completedFuture(null);
    private volatile boolean finished;

    public static void main(String[] arguments) throws IOException {
        var client = new Client(System.getenv("ETCDCTL_ENDPOINTS").split(","));
        var lock = client.lock(arguments[0], Owner.ttl(Duration.ofSeconds(Long.parseLong(arguments[1]))));
        var commands = new BufferedReader(new InputStreamReader(System.in));
        Holder attempt = null;
        for (String line; (line = commands.readLine()) != null && !line.equals("exit"); ) {
            var words = line.split(" ");
            switch (words[0]) {
                case "take" -> attempt = new Holder(lock, words[1], Duration.ofMillis(Long.parseLong(words[2])));
                case "finish" -> attempt.finished = true;
                default -> attempt.call.cancel(true);
            }
        }
        System.exit(0);
    }

    private Holder(Lock lock, String number, Duration limit) {
        this.number = number;
        call = lock.withLock(limit.isZero() ? null : limit, guard -> {
            work = CompletableFuture.runAsync(() -> work(guard), task -> new Thread(task).start());
            return work;
        });
        call.whenComplete((result, error) -> {
            var cause = error instanceof CompletionException ? error.getCause() : error;
            if (cause != null) say(cause instanceof LockTimeoutException ? "busy" : "failed " + cause);
            work.whenComplete((ended, failure) -> say("done"));
        });
    }

    private void work(Guard guard) {
        if (!guard.getHeld()) return;
        say("began");
        while (guard.getHeld() && !finished) step();
        if (!guard.getHeld()) say("told");
        for (int count = 0; count < STEPS_TO_STOP; count++) step();
        // A loss has cancelled the stage, so the library cannot see that the work has ended.
        if (!guard.getHeld()) guard.close();
    }

    private void step() {
        say("working");
        LockSupport.parkNanos(STEP.toNanos());
    }

    private void say(String event) {
        // One write, so that the lines of different processes stay apart.
        System.out.print(number + " " + event + "\n");
    }
}
