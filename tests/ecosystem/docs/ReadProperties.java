import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.Properties;

/** Prints a line for each file, with its properties as NAME=VALUE in hexadecimal. */
class ReadProperties {
    public static void main(String[] files) throws IOException {
        for (var file : files) {
            var properties = new Properties();
            try (var reader = Files.newBufferedReader(Path.of(file))) {
                properties.load(reader);
            }
            properties.forEach((name, value) -> System.out.print(hex(name) + "=" + hex(value) + " "));
            System.out.println();
        }
    }

    private static String hex(Object text) {
        return HexFormat.of().formatHex(text.toString().getBytes(StandardCharsets.UTF_8));
    }
}
