package io.keystead.spring;

import io.keystead.blocking.Client;
import java.nio.file.Path;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;
import org.springframework.core.env.Environment;

/**
 * The settings below {@code keystead}.
 *
 * @param profile A directory with endpoints and certificates, for what is missing here.
 * @param endpoints The members, such as http://10.0.0.1:2379. Without any and without a profile, the client reads the environment.
 * @param user The user's name. Needs a password.
 * @param password The user's password.
 * @param ca A file with the certificates of the certificate authorities that the client trusts.
 * @param cert A file with the client's certificate. Needs a key.
 * @param key A file with the key of the client's certificate.
 * @param serverName The name that the server's certificate must have, if it is not that of the endpoint.
 * @param namespace A prefix that the client puts before every key.
 * @param deadline How long a call may take, 10 seconds by default.
 * @param dialTimeout How long connecting may take.
 * @param syncInterval How often the client asks the members for their endpoints.
 * @param config The properties that come from the store.
 * @param registration The application's entry in the service registry.
 */
@ConfigurationProperties(KeysteadProperties.PREFIX)
public record KeysteadProperties(
        String profile,
        @DefaultValue List<String> endpoints,
        String user,
        String password,
        String ca,
        String cert,
        String key,
        String serverName,
        String namespace,
        @DurationUnit(ChronoUnit.SECONDS) Duration deadline,
        @DurationUnit(ChronoUnit.SECONDS) Duration dialTimeout,
        @DurationUnit(ChronoUnit.SECONDS) Duration syncInterval,
        @DefaultValue Config config,
        @DefaultValue Registration registration) {
    static final String PREFIX = "keystead";

    /**
     * The properties that come from the store.
     *
     * @param prefixes The keys below these prefixes become properties. A later prefix overrides an earlier one.
     */
    public record Config(@DefaultValue List<String> prefixes) {}

    /**
     * The application's entry in the service registry.
     *
     * @param service The service to register with, such as services/api. Without it, the application does not register.
     * @param host The host that callers connect to. By default server.address, or else this machine's address.
     * @param port The port that callers connect to. By default that of the web server.
     * @param zone Resolvers of this zone prefer the application.
     * @param weight The application's share of a choice by weight.
     * @param tags Callers may ask for the endpoints that have certain tags.
     * @param metadata Further fields of the endpoint's metadata.
     * @param ttl How long the application stays registered after its process has died.
     * @param drain How long the application still serves after it has withdrawn at shutdown.
     */
    public record Registration(
            String service,
            String host,
            Integer port,
            String zone,
            Double weight,
            @DefaultValue List<String> tags,
            @DefaultValue Map<String, String> metadata,
            @DefaultValue("10s") @DurationUnit(ChronoUnit.SECONDS) Duration ttl,
            @DefaultValue("2s") @DurationUnit(ChronoUnit.SECONDS) Duration drain) {}

    /** Not a component of the record, whose constructor is public. */
    static boolean startsOffline(Environment environment) {
        return Binder.get(environment).bind(PREFIX + ".offline-start", Boolean.class).orElse(false);
    }

    /** Not a component of the record either. */
    private static boolean keepsSpare(Environment environment) {
        return Binder.get(environment).bind(PREFIX + ".spare-connection", Boolean.class).orElse(true);
    }

    /** The keys that hold whole files. Not a component of {@link Config}, whose constructor is public. */
    static List<String> configFiles(Environment environment) {
        return Binder.get(environment).bind(PREFIX + ".config.files", Bindable.listOf(String.class)).orElse(List.of());
    }

    /** A new client. It connects with its first call. */
    Client connect(Environment environment) {
        return new Client(endpoints, options -> {
            options.setFromEnv(endpoints.isEmpty());
            options.setOfflineStart(startsOffline(environment));
            options.setSpareConnection(keepsSpare(environment));
            profileOption(System.getenv("KEYSTEAD_PROFILE")).ifPresent(options::setProfile);
            given(user).ifPresent(options::setUser);
            given(password).ifPresent(options::setPassword);
            given(ca).map(Path::of).ifPresent(options::setCa);
            given(cert).map(Path::of).ifPresent(options::setCert);
            given(key).map(Path::of).ifPresent(options::setKey);
            given(serverName).ifPresent(options::setServerName);
            given(namespace).ifPresent(options::setNamespace);
            if (deadline != null) options.setDeadline(deadline);
            if (dialTimeout != null) options.setDialTimeout(dialTimeout);
            if (syncInterval != null) options.setSyncInterval(syncInterval);
        });
    }

    /** Spring sets the profile from the variable too. A client that reads the environment finds that one, and lets ETCDCTL_* override it. */
    Optional<Path> profileOption(String variable) {
        return given(profile).filter(directory -> !(endpoints.isEmpty() && directory.equals(variable))).map(Path::of);
    }

    /** A placeholder such as <code>${USER:}</code> can only give an empty text for a missing value. */
    static Optional<String> given(String text) {
        return Optional.ofNullable(text).filter(value -> !value.isEmpty());
    }

    /** Leaves the password out. */
    @Override
    public String toString() {
        return "KeysteadProperties for " + given(profile).orElseGet(endpoints::toString);
    }
}
