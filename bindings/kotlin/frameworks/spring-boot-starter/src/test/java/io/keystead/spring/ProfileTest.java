package io.keystead.spring;

import static io.keystead.spring.Applications.until;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.ErrorKind;
import io.keystead.KeysteadException;
import io.keystead.blocking.Client;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Path;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.actuate.health.Status;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.MapConfigurationPropertySource;
import org.springframework.core.NestedExceptionUtils;

/** An application with a user of its own, on a cluster of {@code keystead init}. */
@Timeout(120)
class ProfileTest {
    @Test
    void a_profile_is_all_that_an_application_needs() throws Exception {
        // The cluster runs until the input of `cat` is closed.
        var script = "printenv KEYSTEAD_DEPLOYMENT && exec cat";
        var testbed = new ProcessBuilder(System.getenv("KEYSTEAD_TESTBED"), "run", "--reference", "--members=1", "--", "sh", "-c", script)
                .redirectError(Redirect.INHERIT).start();
        try {
            var cluster = Objects.requireNonNull(testbed.inputReader().readLine(), "the cluster did not start");
            run("--profile", cluster + "/admin", "put", "shop/config/price", "3");
            run("cert", "user", cluster, "shop", "--prefix", "shop/");

            var builder = Applications.of("keystead.profile=" + cluster + "/shop", "keystead.deadline=60")
                    .properties("keystead.config.prefixes=shop/config", "keystead.registration.service=shop/api")
                    .properties("keystead.registration.host=api-1", "keystead.registration.port=80", "keystead.registration.drain=0");
            try (var application = builder.run()) {
                var client = application.getBean(Client.class);
                assertEquals("3", application.getEnvironment().getProperty("price"));
                client.put("shop/config/price", "4");
                until(() -> "4".equals(application.getEnvironment().getProperty("price")));
                assertEquals(1, client.services("shop/").size());
                assertEquals(ErrorKind.PERMISSION_DENIED, assertThrows(KeysteadException.class, () -> client.put("other", "1")).getKind());
                until(() -> application.getBean(HealthIndicator.class).health().getStatus().equals(Status.UP));
            }

            try (var application = Applications.of("keystead.profile=" + cluster + "/shop").run()) {
                var indicator = application.getBean(HealthIndicator.class);
                run("--profile", cluster + "/admin", "user", "delete", "shop");
                assertEquals(Status.DOWN, indicator.health().getStatus());
                // Without its revocation the certificate connects, as one of another CA would.
                run("--profile", cluster + "/admin", "role", "delete", "keystead-revocations");
                until(() -> String.valueOf(indicator.health().getDetails().get("error")).contains("user name not found"));
            }
        } finally {
            testbed.getOutputStream().close();
            testbed.waitFor();
        }
    }

    @Test
    void an_application_with_a_wrong_profile_does_not_start(@TempDir Path directory) {
        var failure = assertThrows(RuntimeException.class, () -> Applications.of("keystead.profile=" + directory).run());
        var cause = NestedExceptionUtils.getMostSpecificCause(failure).getMessage();
        assertTrue(cause.contains("cannot use the profile " + directory), cause);
    }

    @Test
    void the_profile_of_the_variable_is_left_to_the_environment() {
        var source = new MapConfigurationPropertySource(Map.of("keystead.profile", "shop"));
        var settings = new Binder(source).bindOrCreate(KeysteadProperties.PREFIX, KeysteadProperties.class);
        assertEquals(Optional.empty(), settings.profileOption("shop"));
        assertEquals(Optional.of(Path.of("shop")), settings.profileOption("admin"));
    }

    static void run(String... arguments) throws Exception {
        var command = Stream.concat(Stream.of(System.getenv("KEYSTEAD_BIN"), "--command-timeout=60s"), Stream.of(arguments)).toList();
        var process = new ProcessBuilder(command).redirectOutput(Redirect.DISCARD).start();
        var errors = new String(process.getErrorStream().readAllBytes());
        assertEquals(0, process.waitFor(), errors);
    }
}
