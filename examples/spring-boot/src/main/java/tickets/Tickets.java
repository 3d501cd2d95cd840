package tickets;

import io.keystead.Endpoint;
import io.keystead.blocking.Client;
import io.keystead.blocking.Registration;
import java.time.Duration;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.web.context.WebServerInitializedEvent;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.stereotype.Component;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** Sells numbered tickets. Any number of instances may run. */
@SpringBootApplication
public class Tickets {
    public static void main(String[] arguments) {
        SpringApplication.run(Tickets.class, arguments);
    }

    /** One client serves all threads. Spring closes it. */
    @Bean
    Client keystead(@Value("${keystead.endpoints:http://127.0.0.1:2379}") String[] endpoints) {
        return new Client(endpoints);
    }

    @RestController
    record Counter(Client client) {
        @PostMapping("/tickets")
        String sell() {
            try (var guard = client.lock("locks/tickets").lock(Duration.ofSeconds(30))) {
                var last = client.get("tickets/last");
                var next = Long.toString(last == null ? 1 : Long.parseLong(last.getValue().toString()) + 1);
                guard.put("tickets/last", next);
                return next + "\n";
            }
        }
    }

    /** Registers this instance when it listens, and withdraws it before it stops taking requests. */
    @Component
    static class Announcer {
        private final Client client;
        private final String host;
        private volatile Registration registration;

        Announcer(Client client, @Value("${server.address:127.0.0.1}") String host) {
            this.client = client;
            this.host = host;
        }

        @EventListener
        void register(WebServerInitializedEvent event) {
            registration = client.register("services/tickets", new Endpoint(host + ":" + event.getWebServer().getPort(), "null"));
        }

        @EventListener(ContextClosedEvent.class)
        void withdraw() {
            if (registration != null) registration.close();
        }
    }
}
