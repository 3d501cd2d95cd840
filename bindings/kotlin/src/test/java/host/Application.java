package host;

import io.keystead.Check;
import io.keystead.Endpoint;
import io.keystead.Keys;
import io.keystead.blocking.Client;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** Programs that run in a JVM or a class loader of their own. Arguments: the program and an endpoint. */
public final class Application {
    /** An application often leaves objects in static fields when it stops. */
    private static final List<Object> KEPT = new ArrayList<>();

    private Application() {}

    public static void main(String[] arguments) throws Exception {
        switch (arguments[0]) {
            case "serve" -> serve(arguments[1]);
            case "virtual" -> countOnVirtualThreads(arguments[1]);
            case "hook" -> writeInShutdownHook(arguments[1]);
            case "musl" -> serveWithMapped(Path.of(System.getProperty("loader")), arguments[1]);
            default -> throw new IllegalArgumentException(arguments[0]);
        }
    }

    /** The second round starts the library's threads again. */
    private static void serve(String endpoint) throws Exception {
        for (int round = 0; round < 2; round++) {
            try (var client = new Client(endpoint)) {
                client.lock("serve/lock").withLock(guard -> guard.put("serve/data", "v"));
                KEPT.add(client.namespace("view/"));
                KEPT.add(client.register("serve/api", new Endpoint("10.0.0.1:80", "null")));
                KEPT.add(client.register("serve/api", new Endpoint("10.0.0.2:80"), Check.blocking(() -> true)));
                KEPT.add(client.resolve("serve/api"));
                KEPT.add(client.async().cache(Keys.prefix("serve/")).get());
                KEPT.add(client.async().session().get());
                KEPT.add(client.async().lock("serve/lock").lock().get());
            }
        }
        System.out.println("served");
    }

    /** Maps a file into memory as the kernel maps a program's loader, by which the library recognises musl. */
    private static void serveWithMapped(Path loader, String endpoint) throws Exception {
        try (var file = FileChannel.open(Files.write(loader, new byte[1]))) {
            KEPT.add(file.map(FileChannel.MapMode.READ_ONLY, 0, 1));
        }
        serve(endpoint);
    }

    private static void countOnVirtualThreads(String endpoint) throws Exception {
        // The tests are compiled for Java 17.
        var threads = (ExecutorService) Executors.class.getMethod("newVirtualThreadPerTaskExecutor").invoke(null);
        try (var client = new Client(endpoint)) {
            client.put("virtual/count", "0");
            Callable<Object> count = () -> client.lock("virtual/lock").withLock(guard -> {
                int before = Integer.parseInt(client.get("virtual/count").getValue().toString());
                return guard.put("virtual/count", Integer.toString(before + 1));
            });
            for (var counted : threads.invokeAll(Collections.nCopies(50, count))) counted.get();
            System.out.println("counted " + client.get("virtual/count").getValue());
        }
    }

    private static void writeInShutdownHook(String endpoint) {
        var client = new Client(endpoint);
        var guard = client.lock("hook/lock").lock();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            try (client; guard) {
                guard.put("hook/data", "v");
            }
            System.out.println("written");
        }));
    }
}
