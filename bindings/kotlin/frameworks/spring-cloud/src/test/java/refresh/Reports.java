package refresh;

import io.keystead.spring.KeysteadAutoConfiguration;
import io.keystead.spring.OncePerTick;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/** An application with a job in the refresh scope. */
@EnableScheduling
@ImportAutoConfiguration(KeysteadAutoConfiguration.class)
class Reports {
    /** The copies of each run. */
    final BlockingQueue<Integer> sent = new LinkedBlockingQueue<>();

    static class Report {
        private final Runnable send;

        Report(Runnable send) {
            this.send = send;
        }

        @Scheduled(cron = "* * * * * *")
        @OncePerTick("report")
        public void send() {
            send.run();
        }
    }

    @Bean
    @RefreshScope
    Report report(@Value("${report.copies}") int copies) {
        return new Report(() -> sent.add(copies));
    }
}
