package host;

import java.io.File;
import java.io.IOException;
import java.lang.ref.WeakReference;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/** Deploys {@link Application} twice, as a servlet container does, and waits until nothing is left of it. The argument is an endpoint. */
public final class Container {
    private Container() {}

    public static void main(String[] arguments) throws Exception {
        var loaders = List.of(deploy(arguments[0]), deploy(arguments[0]));
        // JNA's own thread ends after 30 seconds without work.
        while (!loaders.stream().allMatch(loader -> loader.refersTo(null)) || hasThreadOfClient()) {
            System.gc();
            Thread.sleep(1000);
        }
        System.out.println("unloaded");
    }

    private static WeakReference<ClassLoader> deploy(String endpoint) throws Exception {
        var jars = new ArrayList<URL>();
        for (var entry : System.getProperty("java.class.path").split(File.pathSeparator)) jars.add(Path.of(entry).toUri().toURL());
        try (var loader = new URLClassLoader(jars.toArray(URL[]::new), ClassLoader.getPlatformClassLoader())) {
            loader.loadClass("host.Application").getMethod("main", String[].class).invoke(null, (Object) new String[] {"serve", endpoint});
            return new WeakReference<>(loader);
        }
    }

    /** Asks the system, because the JVM does not know the native threads. */
    private static boolean hasThreadOfClient() {
        for (var task : new File("/proc/self/task").listFiles()) {
            try {
                if (Files.readString(task.toPath().resolve("comm")).startsWith("keystead")) return true;
            } catch (IOException ended) {
                // The thread has just ended.
            }
        }
        return false;
    }
}
