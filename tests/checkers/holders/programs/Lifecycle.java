import io.keystead.KeysteadException;
import io.keystead.SessionState;
import io.keystead.async.Client;
import io.keystead.async.Guard;
import io.keystead.async.Leadership;
import io.keystead.async.LiveConfig;
import io.keystead.async.Owner;
import io.keystead.async.Session;
import java.time.Duration;
import java.util.HashMap;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;

/** Performs the steps of ../lifecycles.py in Java, whose three APIs share one implementation in Kotlin. */
public final class Lifecycle {
    private final String name;
    private final Client client;
    private final AtomicInteger terms = new AtomicInteger();
    private final AtomicInteger notified = new AtomicInteger();
    private final CompletableFuture<Void> unblocked = new CompletableFuture<>();
    private Session session;
    private Guard guard;
    private CompletableFuture<Void> candidate;
    private LiveConfig<String> config;
    private volatile boolean isWorking;

    private Lifecycle(String name, String endpoint) {
        this.name = name;
        this.client = new Client(endpoint);
    }

    public static void main(String[] arguments) {
        var subjects = new HashMap<String, Lifecycle>();
        for (var input = new Scanner(System.in); input.hasNextLine();) {
            var words = input.nextLine().split(" ");
            var subject = subjects.computeIfAbsent(words[0], name -> new Lifecycle(name, words[2]));
            subject.perform(words);
            System.out.println(subject.state());
        }
    }

    private void perform(String[] words) {
        switch (words[1]) {
            case "connect", "state" -> {}
            case "session" -> openSession(words[2]);
            case "lead" -> lead(words[2], words[3], words.length > 4 ? Integer.parseInt(words[4]) : 1);
            case "config" -> config = client.<String>config(
                name + "/config", stored -> trigger("parser:", stored.toString()), null, value -> trigger("callback:", value)).join();
            case "unblock" -> unblocked.complete(null);
            default -> end(words[1] + " " + words[2]);
        }
    }

    private void end(String step) {
        switch (step) {
            case "stop candidate", "close candidate" -> candidate.cancel(true);
            case "close session" -> session.shutdown().join();
            case "leave session" -> session.close();
            case "close config" -> config.close();
            case "close client" -> client.close();
            default -> throw new IllegalArgumentException(step);
        }
    }

    /** Throws if {@code value} is {@code prefix} and one of the words for THROWN. */
    private String trigger(String prefix, String value) {
        if (value.equals(prefix + "error")) throw new IllegalStateException("planted");
        if (value.equals(prefix + "exotic")) throw new AssertionError("planted");
        if (value.equals(prefix + "block")) unblocked.join();
        return value;
    }

    private void openSession(String thrown) {
        session = client.session(Duration.ofSeconds(30)).join();
        session.put(name + "/key", "").join();
        guard = client.lock(name + "/lock", Owner.session(session)).lock().join();
        session.follow(state -> {
            if (!(state instanceof SessionState.Lost)) return;
            notified.incrementAndGet();
            trigger("", thrown);
        });
    }

    private void lead(String work, String refusals, int size) {
        var election = client.election(name + "/election", session == null ? Owner.SHARED : Owner.session(session));
        if (!refusals.equals("default")) election = election.withRetryRefusals(refusals.equals("retry"));
        candidate = election.keepLeading(("%-" + size + "s").formatted(name + "-value"), leadership -> work(work, leadership));
    }

    private void work(String work, Leadership leadership) throws InterruptedException {
        terms.incrementAndGet();
        isWorking = true;
        try {
            trigger("", work);
            if (work.equals("invalid_call")) leadership.put("", "").join();
            if (work.equals("wait")) new CountDownLatch(1).await();
        } finally {
            isWorking = false;
        }
    }

    private String state() {
        var state = "terms=" + terms + " notified=" + notified;
        if (candidate != null) {
            boolean isActive = !candidate.isDone();
            var error = isActive ? "unknown" : candidate.handle((none, failure) -> kindOf(failure)).join();
            state += " active=" + isActive + " leads=" + isWorking + " error=" + error;
        }
        if (guard != null) state += " held=" + guard.getHeld();
        if (config != null) state += " value=" + config.getCurrent() + " config_error=" + kindOf(config.getError());
        return state;
    }

    private static String kindOf(Throwable failure) {
        return failure instanceof KeysteadException known ? known.getKind().name() : "none";
    }
}
