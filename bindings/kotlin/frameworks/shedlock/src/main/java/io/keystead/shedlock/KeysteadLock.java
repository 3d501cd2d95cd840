package io.keystead.shedlock;

import java.util.Optional;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/** A lock that was taken. Once its time is up, nothing that it does reaches the next holder. */
final class KeysteadLock extends AbstractSimpleLock {
    private final LockKey key;
    private final LockKey.Hold hold;

    KeysteadLock(LockConfiguration configuration, LockKey key, LockKey.Hold hold) {
        super(configuration);
        this.key = key;
        this.hold = hold;
    }

    @Override
    protected void doUnlock() {
        var earliest = lockConfiguration.getLockAtLeastUntil();
        if (earliest.isAfter(ClockProvider.now())) {
            key.replace(hold, earliest);
        } else {
            key.delete(hold);
        }
    }

    @Override
    protected Optional<SimpleLock> doExtend(LockConfiguration next) {
        if (!lockConfiguration.getLockAtMostUntil().isAfter(ClockProvider.now())) {
            key.delete(hold);
            return Optional.empty();
        }
        return key.replace(hold, next.getLockAtMostUntil()).map(extended -> new KeysteadLock(next, key, extended));
    }
}
