package refresh;

import jakarta.annotation.PostConstruct;
import jakarta.annotation.PreDestroy;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.cloud.context.environment.EnvironmentChangeEvent;
import org.springframework.cloud.context.scope.refresh.RefreshScopeRefreshedEvent;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.EventListener;

/** A gateway with each kind of bean that Spring Cloud refreshes. Its code knows nothing of Keystead or Consul. */
@EnableAutoConfiguration
class Shop {
    /** What has happened to the properties beans. */
    final List<String> steps = new CopyOnWriteArrayList<>();

    /** The changed keys of each finished refresh. */
    final BlockingQueue<Set<String>> refreshes = new LinkedBlockingQueue<>();

    private volatile Set<String> keys;

    static class Prices implements InitializingBean, DisposableBean {
        private final Steps steps;
        private volatile int price;

        Prices(Steps steps) {
            this.steps = steps;
        }

        public int getPrice() {
            return price;
        }

        public void setPrice(int price) {
            steps.add("bind " + price);
            this.price = price;
        }

        @PostConstruct
        void postConstruct() {
            steps.add("@PostConstruct " + price);
        }

        @Override
        public void afterPropertiesSet() {
            steps.add("afterPropertiesSet " + price);
        }

        @PreDestroy
        void preDestroy() {
            steps.add("@PreDestroy " + price);
        }

        @Override
        public void destroy() {
            steps.add("destroy " + price);
        }
    }

    interface Steps {
        void add(String step);
    }

    static class Banner {
        @Value("${shop.price}")
        private String text;

        public String text() {
            return text;
        }
    }

    @Bean
    @ConfigurationProperties("shop")
    Prices plain() {
        return new Prices(step -> steps.add("plain: " + step));
    }

    @Bean
    @RefreshScope
    @ConfigurationProperties("shop")
    Prices scoped() {
        return new Prices(step -> steps.add("scoped: " + step));
    }

    /** The tests list it in {@code spring.cloud.refresh.never-refreshable}. */
    @Bean
    @ConfigurationProperties("shop")
    Prices fixed() {
        return new Prices(step -> steps.add("fixed: " + step));
    }

    @Bean
    @RefreshScope
    Banner banner() {
        return new Banner();
    }

    @EventListener
    void changed(EnvironmentChangeEvent event) {
        keys = event.getKeys();
    }

    @EventListener(RefreshScopeRefreshedEvent.class)
    void refreshed() {
        refreshes.add(keys);
    }
}
