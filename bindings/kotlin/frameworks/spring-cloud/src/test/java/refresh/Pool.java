package refresh;

import jakarta.annotation.PostConstruct;
import jakarta.annotation.PreDestroy;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.boot.context.properties.ConfigurationProperties;

/** A properties bean that validates its values, and starts and stops a resource, in its lifecycle callbacks. */
@ConfigurationProperties("pool")
class Pool implements InitializingBean {
    /** The threads of each pool that was started and not stopped. */
    final List<Integer> running = new CopyOnWriteArrayList<>();

    volatile int threads;
    private volatile String rejectedIn = "";
    private final Queue queue = new Queue();

    static class Queue {
        volatile int size;

        public void setSize(int size) {
            this.size = size;
        }
    }

    public void setThreads(int threads) {
        this.threads = threads;
    }

    public void setRejectedIn(String callback) {
        rejectedIn = callback;
    }

    public Queue getQueue() {
        return queue;
    }

    @PostConstruct
    void start() {
        if (rejectedIn.equals("@PostConstruct")) throw new IllegalArgumentException("planted");
        running.add(threads);
    }

    @Override
    public void afterPropertiesSet() {
        if (rejectedIn.equals("afterPropertiesSet")) throw new AssertionError("planted");
    }

    @PreDestroy
    void stop() {
        running.remove(Integer.valueOf(threads));
    }
}
