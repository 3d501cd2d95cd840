package tickets;

import io.keystead.blocking.Client;
import io.keystead.spring.CurrentTick;
import io.keystead.spring.OncePerTick;
import java.time.Duration;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** Sells numbered tickets. Any number of instances may run. The starter connects and registers them; see application.yml. */
@SpringBootApplication
@EnableScheduling
public class Tickets {
    public static void main(String[] arguments) {
        SpringApplication.run(Tickets.class, arguments);
    }

    static long sold(Client client) {
        var last = client.get("tickets/last");
        return last == null ? 0 : Long.parseLong(last.getValue().toString());
    }

    /** {@code keystead put config/tickets/tickets.price 12} changes the price in all instances. */
    @Component
    @ConfigurationProperties("tickets")
    static class Settings {
        private volatile int price;

        public void setPrice(int price) {
            this.price = price;
        }
    }

    @RestController
    record Counter(Client client, Settings settings) {
        @GetMapping("/price")
        String price() {
            return settings.price + "\n";
        }

        @PostMapping("/tickets")
        String sell() {
            try (var guard = client.lock("locks/tickets").lock(Duration.ofSeconds(30))) {
                var next = Long.toString(sold(client) + 1);
                guard.put("tickets/last", next);
                return next + "\n";
            }
        }
    }

    @Component
    static class Reporter {
        private final Client client;

        Reporter(Client client) {
            this.client = client;
        }

        @Scheduled(cron = "${tickets.report}", zone = "UTC")
        @OncePerTick("tickets-report")
        public void report() {
            LoggerFactory.getLogger(Tickets.class).info("report for {}: {} tickets", CurrentTick.get().time(), sold(client));
        }
    }
}
