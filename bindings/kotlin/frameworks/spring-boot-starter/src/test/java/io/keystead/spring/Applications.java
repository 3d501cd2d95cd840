package io.keystead.spring;

import io.keystead.Server;
import java.util.function.BooleanSupplier;
import org.springframework.boot.Banner;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.availability.ApplicationAvailabilityAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;

/** Starts applications with the starter and little else. {@code examples/spring-boot} is a whole one. */
@ImportAutoConfiguration({KeysteadAutoConfiguration.class, ApplicationAvailabilityAutoConfiguration.class})
class Applications {
    /** The settings have a lower rank than the store, as those of {@code application.yml} do. */
    static SpringApplicationBuilder of(Server server, String... settings) {
        return of("keystead.endpoints=" + server.getEndpoint()).properties(settings);
    }

    static SpringApplicationBuilder of(String... settings) {
        return new SpringApplicationBuilder(Applications.class).bannerMode(Banner.Mode.OFF).registerShutdownHook(false).properties(settings);
    }

    static ConfigurableApplicationContext start(Server server, String... settings) {
        return of(server, settings).run();
    }

    static void until(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean()) Thread.sleep(10);
    }
}
