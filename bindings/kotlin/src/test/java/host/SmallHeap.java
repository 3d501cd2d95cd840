package host;

import io.keystead.ErrorKind;
import io.keystead.Keys;
import io.keystead.KeysteadException;
import io.keystead.async.Client;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.stream.Stream;

/** Reads a value that exceeds its heap in every way. The first argument is an endpoint. */
public final class SmallHeap {
    private static final Keys LARGE = Keys.prefix("large/");

    private SmallHeap() {}

    public static void main(String[] arguments) throws Exception {
        try (var client = new Client(arguments[0]).withOptions(Duration.ofMinutes(2))) {
            try (var watch = client.openWatch(LARGE).join(); var cache = client.cache(LARGE).join()) {
                // The test now writes a value that exceeds the heap, and then a small one.
                client.put("ready", "").join();
                expectTooLarge(watch.nextBatch());
                expectTooLarge(watch.nextBatch());
                while (cache.getError() == null || cache.getError().getKind() != ErrorKind.TOO_LARGE) Thread.sleep(10);
                expectTooLarge(cache.sync());
            }

            var range = client.range(LARGE);
            while (!range.isDone()) Stream.generate(() -> client.get("ready")).limit(10).toList().forEach(CompletableFuture::join);
            expectTooLarge(range);
            expectTooLarge(client.cache(LARGE));
            client.get("ready").join();
        }
        System.out.println("all calls ended");
    }

    private static void expectTooLarge(CompletableFuture<?> call) {
        try {
            call.join();
        } catch (CompletionException failure) {
            if (failure.getCause() instanceof KeysteadException cause && cause.getCause() instanceof OutOfMemoryError) return;
            throw failure;
        }
        throw new AssertionError("the call succeeded");
    }
}
