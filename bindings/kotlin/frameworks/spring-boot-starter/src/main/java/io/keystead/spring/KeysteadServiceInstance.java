package io.keystead.spring;

import static java.util.stream.Collectors.joining;

import io.keystead.DialTarget;
import io.keystead.Endpoint;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.springframework.boot.json.JsonParseException;
import org.springframework.boot.json.JsonParser;
import org.springframework.boot.json.JsonParserFactory;
import org.springframework.cloud.client.DefaultServiceInstance;
import org.springframework.cloud.client.ServiceInstance;

/** An endpoint as Spring Cloud sees it. Its instance id is HOST:PORT. */
final class KeysteadServiceInstance extends DefaultServiceInstance {
    private static final JsonParser JSON = JsonParserFactory.getJsonParser();

    private KeysteadServiceInstance(String serviceId, DialTarget target, Map<String, String> metadata) {
        super(target.getHost() + ":" + target.getPort(), serviceId, target.getHost(), target.getPort(), target.isSecure(), metadata);
    }

    /** Empty unless the address has a host and a port. */
    static Optional<ServiceInstance> of(String serviceId, Endpoint endpoint) {
        return Optional.ofNullable(endpoint.dialTarget())
                .map(target -> new KeysteadServiceInstance(serviceId, target, fields(endpoint.getMetadata())));
    }

    /** The request keeps its own scheme, so that https://api never becomes plain HTTP. */
    @Override
    public String getScheme() {
        return null;
    }

    private static Map<String, String> fields(String json) {
        var fields = new LinkedHashMap<String, String>();
        // Jackson would parse this into a null map.
        if (json.strip().equals("null")) return fields;
        try {
            JSON.parseMap(json).forEach((name, value) -> {
                if (value != null && !(value instanceof Map)) fields.put(name, text(value));
            });
        } catch (JsonParseException notAnObject) {
            // Metadata may be any JSON value, and only an object has fields.
        }
        return fields;
    }

    private static String text(Object value) {
        if (value instanceof List<?> list) return list.stream().map(KeysteadServiceInstance::text).collect(joining(","));
        // Spring's load balancer would ignore the weight "3.0".
        if (value instanceof Double number && number == number.longValue()) return Long.toString(number.longValue());
        return String.valueOf(value);
    }
}
