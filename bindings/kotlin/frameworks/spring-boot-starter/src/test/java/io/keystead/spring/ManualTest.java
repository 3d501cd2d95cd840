package io.keystead.spring;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The Java snippets of docs/spring.md, which are members of a bean. */
class ManualTest {
    private static final String FRAME = """
            import io.keystead.spring.*;
            import org.springframework.scheduling.annotation.*;

            abstract class Manual {
                abstract void reportSales();
                %s
            }
            """;

    @Test
    void the_snippets_compile(@TempDir Path directory) throws Exception {
        var page = Files.readString(Path.of("../../../../docs/spring.md"));
        var snippets = Pattern.compile("```java\n(.*?)```", Pattern.DOTALL).matcher(page);
        var members = snippets.results().map(snippet -> snippet.group(1)).collect(joining());
        assertFalse(members.isEmpty());
        var source = Files.writeString(directory.resolve("Manual.java"), FRAME.formatted(members));
        assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, source.toString()));
    }
}
