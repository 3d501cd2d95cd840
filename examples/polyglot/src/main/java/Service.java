import com.sun.net.httpserver.HttpServer;
import io.keystead.Check;
import io.keystead.Endpoint;
import io.keystead.blocking.Client;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;

/** Service HOST PORT DRAIN_SECONDS: a web service that is registered while its URL responds, and drains before it stops. */
public class Service {
    public static void main(String[] arguments) throws IOException {
        var host = arguments[0];
        var port = Integer.parseInt(arguments[1]);
        var drain = Duration.ofSeconds(Long.parseLong(arguments[2]));

        var server = HttpServer.create(new InetSocketAddress(host, port), 0);
        server.createContext("/", exchange -> {
            try (exchange) {
                var body = "Hello from Java\n".getBytes();
                exchange.sendResponseHeaders(200, body.length);
                exchange.getResponseBody().write(body);
            }
        });
        server.start();

        var address = host + ":" + port;
        var client = new Client(List.of(), options -> {
            options.setFromEnv(true);
            options.setOfflineStart(true);
        });
        var registration = client.register("services/greeter", new Endpoint(address), Check.url("http://" + address + "/"));

        // On SIGTERM the address leaves first. The server keeps responding to the callers that have not learned of that yet.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            try (client) {
                registration.drain(drain);
            } finally {
                server.stop(0);
            }
        }));
    }
}
