package io.keystead.spring;

import static java.util.stream.Collectors.joining;

import io.keystead.Endpoint;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import org.springframework.boot.json.JsonParseException;
import org.springframework.boot.json.JsonParser;
import org.springframework.boot.json.JsonParserFactory;
import org.springframework.cloud.client.DefaultServiceInstance;
import org.springframework.cloud.client.ServiceInstance;

/** An endpoint as Spring Cloud sees it. Its instance id is its address. */
final class KeysteadServiceInstance extends DefaultServiceInstance {
    private static final Pattern HOST_AND_PORT = Pattern.compile("([\\w.-]+|\\[[\\p{XDigit}:.]+]):(\\d{1,5})");
    private static final JsonParser JSON = JsonParserFactory.getJsonParser();

    private KeysteadServiceInstance(String serviceId, String host, int port, Map<String, String> metadata) {
        super(host + ":" + port, serviceId, host, port, Boolean.parseBoolean(metadata.get("secure")), metadata);
    }

    /** Empty unless the address is HOST:PORT. */
    static Optional<ServiceInstance> of(String serviceId, Endpoint endpoint) {
        var address = HOST_AND_PORT.matcher(endpoint.getAddress());
        if (!address.matches()) return Optional.empty();
        int port = Integer.parseInt(address.group(2));
        if (port == 0 || port > 65535) return Optional.empty();
        return Optional.of(new KeysteadServiceInstance(serviceId, address.group(1), port, fields(endpoint.getMetadata())));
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
