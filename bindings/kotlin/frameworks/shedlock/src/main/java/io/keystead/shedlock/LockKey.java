package io.keystead.shedlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.keystead.Compare;
import io.keystead.ErrorKind;
import io.keystead.KeysteadException;
import io.keystead.async.Client;
import io.keystead.async.Put;
import io.keystead.async.Txn;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.support.LockException;
import net.javacrumbs.shedlock.support.Utils;

/** The key of one lock. It is only ever deleted by ending its lease, so a holder cannot delete the key of a later one. */
final class LockKey {
    private static final System.Logger LOG = System.getLogger("io.keystead.shedlock");

    private final Client client;
    private final String key;

    /** The lease that a holder has put on the key, and the timer that ends it more exactly than the server would. */
    record Hold(long lease, CompletableFuture<Void> timer) {}

    LockKey(Client client, String key) {
        this.client = client;
        this.key = key;
    }

    /** Writes the key, to last until {@code end}. Empty if it exists. */
    Optional<Hold> create(Instant end) {
        // Most hosts find the lock taken, and a read costs no write to the disks.
        return await(client.get(key)) == null ? put(Txn.key(key).missing(), end) : Optional.empty();
    }

    /** Makes the key last until {@code end}. Empty if it no longer belongs to {@code hold}. */
    Optional<Hold> replace(Hold hold, Instant end) {
        var next = put(Txn.key(key).lease().eq(hold.lease()), end);
        hold.timer().complete(null);
        return next;
    }

    /** Deletes the key if it still belongs to {@code hold}. */
    void delete(Hold hold) {
        await(revoke(hold.lease()));
        hold.timer().cancel(false);
    }

    private Optional<Hold> put(Compare condition, Instant end) {
        long lease = await(client.lease(Duration.ofSeconds(Math.max(1, (millisUntil(end) + 999) / 1000)))).getId();
        boolean written = false;
        try {
            var holder = Utils.getHostname() + " until " + end;
            written = await(client.txn(new Txn().whenAll(condition).then(new Put(key, holder).lease(lease)))).getSucceeded();
        } finally {
            // This also undoes a write whose response was lost.
            if (!written) revokeInBackground(lease);
        }
        if (!written) return Optional.empty();
        var timer = new CompletableFuture<Void>().completeOnTimeout(null, millisUntil(end), MILLISECONDS);
        timer.thenRun(() -> revokeInBackground(lease));
        return Optional.of(new Hold(lease, timer));
    }

    private void revokeInBackground(long lease) {
        revoke(lease).exceptionally(failure -> {
            if (!is(ErrorKind.CLOSED, failure)) LOG.log(Level.WARNING, "\"" + key + "\" may stay locked until its lease ends", failure);
            return null;
        });
    }

    private CompletableFuture<?> revoke(long lease) {
        return client.revoke(lease).exceptionally(failure -> {
            if (is(ErrorKind.LEASE_NOT_FOUND, failure)) return null;
            throw new CompletionException(cause(failure));
        });
    }

    /** Waits on an interrupted thread too, which must still unlock. The client's deadline limits the wait. */
    private <T> T await(CompletableFuture<T> call) {
        try {
            return call.join();
        } catch (CompletionException failure) {
            throw new LockException("Cannot use the lock \"" + key + "\": " + cause(failure).getMessage(), cause(failure));
        }
    }

    private static long millisUntil(Instant end) {
        return Duration.between(ClockProvider.now(), end).toMillis();
    }

    private static boolean is(ErrorKind kind, Throwable failure) {
        return cause(failure) instanceof KeysteadException failed && failed.getKind() == kind;
    }

    private static Throwable cause(Throwable failure) {
        return failure instanceof CompletionException ? failure.getCause() : failure;
    }
}
