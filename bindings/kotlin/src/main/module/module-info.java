/** Locks, elections, watches and keys of Keystead and etcd, for Kotlin and Java. */
module io.keystead {
    requires transitive kotlin.stdlib;
    requires transitive kotlinx.coroutines.core;
    requires com.sun.jna;
    // JNA needs it, and cannot say so as an automatic module.
    requires java.logging;
    requires static io.grpc;
    requires static org.junit.jupiter.api;

    exports io.keystead;
    exports io.keystead.async;
    exports io.keystead.blocking;
    exports io.keystead.grpc;
    exports io.keystead.junit;

    opens io.keystead.internal.uniffi to com.sun.jna;
}
