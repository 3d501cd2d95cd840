package io.keystead.spring;

import io.keystead.ErrorKind;
import io.keystead.KeysteadException;
import io.keystead.Tick;
import io.keystead.blocking.Client;
import io.keystead.blocking.JobRun;
import io.keystead.blocking.PeriodicJob;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ScheduledExecutorService;
import java.util.function.Consumer;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.SmartLifecycle;
import org.springframework.scheduling.TaskScheduler;

/**
 * Ties jobs to the application's lifecycle. At shutdown no further run starts, and a method that is running keeps its run for as long as
 * its scheduler waits for it. The default phase stops before the schedulers.
 */
final class JobLifecycle implements SmartLifecycle {
    private final ConfigurableListableBeanFactory beans;

    /** The threads that wait for the start of a run, and those of them that {@link #stop} has interrupted. */
    private final Set<Thread> waiting = new HashSet<>();

    private final Set<Thread> interrupted = new HashSet<>();

    private boolean running;

    /** Unlike {@code !running}, this is false while the application starts. */
    private boolean stopped;

    JobLifecycle(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
    }

    /** Runs {@code body} if {@code tick} has not run. Returns false if the application stopped before that was decided. */
    boolean run(PeriodicJob job, Tick tick, Consumer<JobRun> body) {
        if (!beginWait()) return false;
        try {
            job.run(tick, run -> {
                endWait();
                body.accept(run);
            });
            return true;
        } catch (KeysteadException failure) {
            if (endWait() && failure.getKind() == ErrorKind.INTERRUPTED) return false;
            throw failure;
        } finally {
            endWait();
        }
    }

    private synchronized boolean beginWait() {
        if (!stopped) waiting.add(Thread.currentThread());
        return !stopped;
    }

    /** Returns whether {@link #stop} has interrupted the wait, and takes that interrupt back. */
    private synchronized boolean endWait() {
        waiting.remove(Thread.currentThread());
        boolean wasStopped = interrupted.remove(Thread.currentThread());
        if (wasStopped) Thread.interrupted();
        return wasStopped;
    }

    @Override
    public void start() {
        closeClientAfterSchedulers();
        synchronized (this) {
            running = true;
            stopped = false;
        }
    }

    /** A scheduler may wait for its tasks while it is destroyed, and Spring destroys a bean before those on which it depends. */
    private void closeClientAfterSchedulers() {
        for (var type : List.of(TaskScheduler.class, ScheduledExecutorService.class)) {
            for (var scheduler : beans.getBeanNamesForType(type, false, false)) {
                for (var client : beans.getBeanNamesForType(Client.class)) beans.registerDependentBean(client, scheduler);
            }
        }
    }

    @Override
    public synchronized void stop() {
        running = false;
        stopped = true;
        waiting.forEach(Thread::interrupt);
        interrupted.addAll(waiting);
    }

    @Override
    public synchronized boolean isRunning() {
        return running;
    }
}
