package io.keystead.shedlock;

import io.keystead.async.Client;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * Keeps ShedLock's locks in Keystead or etcd. The hosts' clocks need not agree.
 *
 * <p>A lock is a key with a lease. Its holder revokes the lease when {@code lockAtMostFor} has passed, or after an unlock when
 * {@code lockAtLeastFor} has. If the holder is gone by then, the server ends it, which rounds those times up to whole seconds.
 *
 * <p>A call that the cluster does not respond throws {@link net.javacrumbs.shedlock.support.LockException}.
 */
public final class KeysteadLockProvider implements ExtensibleLockProvider {
    /** What stands before a lock's name in its key, unless the constructor gets another prefix. */
    public static final String DEFAULT_PREFIX = "shedlock/";

    private final Client client;
    private final String prefix;

    /** A provider whose keys begin with {@link #DEFAULT_PREFIX}. It does not close the client. */
    public KeysteadLockProvider(io.keystead.blocking.Client client) {
        this(client, DEFAULT_PREFIX);
    }

    /** A provider whose keys begin with {@code prefix}. It does not close the client. */
    public KeysteadLockProvider(io.keystead.blocking.Client client, String prefix) {
        this.client = client.async();
        this.prefix = prefix;
    }

    @Override
    public Optional<SimpleLock> lock(LockConfiguration configuration) {
        var key = new LockKey(client, prefix + configuration.getName());
        return key.create(configuration.getLockAtMostUntil()).map(hold -> new KeysteadLock(configuration, key, hold));
    }
}
