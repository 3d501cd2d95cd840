package io.keystead.spring;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.keystead.ErrorKind;
import io.keystead.Keys;
import io.keystead.KeysteadException;
import io.keystead.WatchEvent;
import io.keystead.async.Client;
import io.keystead.async.Watch;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.atomic.AtomicBoolean;

/** Lists the services below a prefix, and reports when to list them again. An application that never lists them opens no watch. */
final class ServiceListing implements AutoCloseable {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    /** No watch reports that a permission was granted, so a failed listing becomes outdated after this time. */
    private static final long RETRY_SECS = 10;

    private final Client client;
    private final String prefix;
    private final Runnable onOutdated;
    private final AtomicBoolean isDenied = new AtomicBoolean();
    private final AtomicBoolean isRetryPending = new AtomicBoolean();

    private CompletableFuture<Watch> watch;

    ServiceListing(Client client, String prefix, Runnable onOutdated) {
        this.client = client;
        this.prefix = prefix;
        this.onOutdated = onOutdated;
    }

    /** Empty if the user may not read the whole prefix. The watch starts first, so that it misses no later change. */
    CompletableFuture<Optional<List<String>>> read() {
        return watch().thenCompose(started -> client.services(prefix))
                .thenApply(all -> {
                    isDenied.set(false);
                    return Optional.of(all.stream().map(service -> service.getName().substring(prefix.length())).toList());
                })
                .exceptionally(failure -> emptyIfDenied(failure.getCause()));
    }

    boolean isDenied() {
        return isDenied.get();
    }

    @Override
    public synchronized void close() {
        if (watch != null) watch.thenAccept(Watch::close);
    }

    private synchronized CompletableFuture<Watch> watch() {
        if (watch != null && !watch.isCompletedExceptionally()) return watch;
        var opening = client.openWatch(Keys.prefix(prefix));
        watch = opening;
        opening.thenAccept(opened -> opened.events(this::changed).whenComplete((end, failure) -> ended(opened)));
        return opening;
    }

    private void changed(WatchEvent event) {
        if (!(event instanceof WatchEvent.Disconnected)) onOutdated.run();
    }

    private synchronized void ended(Watch ended) {
        ended.close();
        watch = null;
        retryLater();
    }

    private Optional<List<String>> emptyIfDenied(Throwable failure) {
        retryLater();
        if (!(failure instanceof KeysteadException refusal && refusal.getKind() == ErrorKind.PERMISSION_DENIED)) {
            throw new CompletionException(failure);
        }
        if (!isDenied.getAndSet(true)) {
            LOG.log(Level.INFO, "Listing only the services that this application has looked up: " + failure.getMessage());
        }
        return Optional.empty();
    }

    private void retryLater() {
        if (isRetryPending.getAndSet(true)) return;
        CompletableFuture.delayedExecutor(RETRY_SECS, SECONDS, Runnable::run).execute(() -> {
            isRetryPending.set(false);
            onOutdated.run();
        });
    }
}
