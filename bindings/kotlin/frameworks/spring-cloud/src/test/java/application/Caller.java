package application;

import feign.Response;
import java.util.List;
import java.util.concurrent.Callable;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.cloud.openfeign.EnableFeignClients;
import org.springframework.cloud.openfeign.FeignClient;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;

/** An application that calls the service "api", and is a gateway to it. Its code knows nothing of Keystead. */
@EnableAutoConfiguration
@EnableFeignClients(clients = Caller.Api.class)
class Caller {
    @FeignClient("api")
    interface Api {
        @PostMapping("/")
        Response name();
    }

    @Bean
    @LoadBalanced
    RestTemplate restTemplate() {
        return new RestTemplate();
    }

    @Bean
    @LoadBalanced
    WebClient.Builder webClient() {
        return WebClient.builder();
    }

    /** Each returns the name of the backend that responded. They use POST, which Spring does not retry. */
    static List<Callable<String>> calls(ApplicationContext application) {
        var webClient = application.getBean("webClient", WebClient.Builder.class).build();
        var gateway = "http://127.0.0.1:" + application.getEnvironment().getProperty("local.server.port");
        var plain = new RestTemplate();
        return List.of(
                () -> application.getBean(RestTemplate.class).postForObject("http://api/", null, String.class),
                () -> webClient.post().uri("http://api/").retrieve().bodyToMono(String.class).block(),
                () -> plain.postForObject(gateway, null, String.class),
                () -> {
                    try (var response = application.getBean(Api.class).name()) {
                        if (response.status() != 200) throw new IllegalStateException(response.toString());
                        return new String(response.body().asInputStream().readAllBytes());
                    }
                });
    }
}
