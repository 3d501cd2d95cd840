package refresh;

import java.lang.ProcessBuilder.Redirect;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.springframework.web.client.RestClientException;
import org.springframework.web.client.RestTemplate;

/** The control: the same cases with Spring Cloud Consul and a real agent. Only the Maven profile {@code consul} runs it. */
class ConsulControl extends RefreshCases {
    private final int port = Integer.parseInt(System.getenv("KEYSTEAD_FREE_PORT"));
    private Process agent;

    @BeforeEach
    void startAgent() throws Exception {
        var settings = """
                disable_update_check = true
                ports { http = %d, server = %d, serf_lan = %d, serf_wan = -1, dns = -1, grpc = -1 }
                """.formatted(port, port + 1, port + 2);
        agent = new ProcessBuilder(System.getenv("KEYSTEAD_CONSUL"), "agent", "-dev", "-bind=127.0.0.1", "-hcl", settings)
                .redirectOutput(Redirect.DISCARD)
                .redirectError(Redirect.INHERIT)
                .start();
        while (true) {
            try {
                store("");
                return;
            } catch (RestClientException starting) {
                if (!agent.isAlive()) throw starting;
                Thread.sleep(100);
            }
        }
    }

    @AfterEach
    void stopAgent() throws InterruptedException {
        agent.destroyForcibly().waitFor();
    }

    @Override
    void store(String file) {
        new RestTemplate().put("http://127.0.0.1:" + port + "/v1/kv/config/application/data", file);
    }

    @Override
    List<String> arguments(boolean bootstrap) {
        return List.of(
                "--keystead.enabled=false",
                "--spring.config.import=" + (bootstrap ? "" : "consul:"),
                "--spring.cloud.consul.host=127.0.0.1",
                "--spring.cloud.consul.port=" + port,
                "--spring.cloud.consul.config.format=yaml",
                // The application's shutdown waits for the long poll.
                "--spring.cloud.consul.config.watch.wait-time=1");
    }
}
