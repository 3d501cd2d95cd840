package application;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The Java snippets of the API reference. */
class ReferenceTest {
    /** Declares what the snippets take for granted. */
    private static final String FRAME = """
            import static java.util.concurrent.CompletableFuture.completedFuture;
            import static java.util.concurrent.TimeUnit.SECONDS;
            import static org.mockito.Mockito.when;

            import io.grpc.*;
            import io.keystead.*;
            import io.keystead.async.Client;
            import io.keystead.async.Owner;
            import io.keystead.grpc.*;
            import java.time.Duration;
            import java.util.concurrent.CompletableFuture;
            import java.util.concurrent.CompletionException;

            abstract class Reference {
                volatile boolean running;

                abstract boolean exportNextInvoice();

                abstract boolean trySend(Bytes mail);

                void run(Client client, ChannelCredentials credentials) {
                    %s
                }
            }
            """;

    @Test
    void the_snippets_compile(@TempDir Path directory) throws Exception {
        var snippets = Pattern.compile("```java\n(.*?)```", Pattern.DOTALL).matcher(Files.readString(Path.of("../REFERENCE.md")));
        var blocks = snippets.results().map(snippet -> "{\n" + snippet.group(1) + "}\n").collect(joining());
        assertFalse(blocks.isEmpty());
        var source = Files.writeString(directory.resolve("Reference.java"), FRAME.formatted(blocks));
        assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, source.toString()));
    }
}
