import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Response;
import io.etcd.jetcd.lease.LeaseGrantResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.support.Observers;
import java.io.File;
import java.util.Arrays;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Runs jetcd with its default settings. ../clients.py describes the arguments, the input and the output. */
public record Jetcd(String name, Client client, long ttlSecs, long deadlineSecs, long intervalSecs) implements Runnable {
    public static void main(String[] arguments) throws Exception {
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var words = input.nextLine().split(" ");
            var builder = Client.builder().endpoints(Arrays.copyOfRange(words, 1, words.length));
            if (words[1].startsWith("https:")) {
                builder.authority("localhost").sslContext(tls -> tls.trustManager(new File("certificate/ca.crt"))
                    .keyManager(new File("certificate/client.crt"), new File("certificate/client.key")));
            }
            var secs = Arrays.stream(arguments).mapToLong(Long::parseLong).toArray();
            new Thread(new Jetcd(words[0], builder.build(), secs[0], secs[1], secs[2])).start();
        }
    }

    @Override
    public void run() {
        try {
            LeaseGrantResponse lease = null;
            while (lease == null) {
                lease = call("grant", client.getLeaseClient().grant(ttlSecs)).join();
            }
            openStreams(lease.getID());
            var key = ByteSequence.from("app/" + name, UTF_8);
            var leased = PutOption.builder().withLeaseId(lease.getID()).build();
            for (int round = 0; ; round++) {
                call("put", client.getKVClient().put(key, ByteSequence.EMPTY, leased));
                // In strict turns, round robin could send the bad member only gets, which jetcd repeats.
                if (round % 4 != 3) {
                    call("get", client.getKVClient().get(key));
                }
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    /** jetcd also passes on the errors after which it reopens a stream. */
    private void openStreams(long lease) {
        client.getLeaseClient().keepAlive(lease, Observers.<LeaseKeepAliveResponse>builder()
            .onNext(response -> report("renewal", now(), response, ""))
            .onError(error -> report("interruption", now(), null, "lease: " + error))
            .onCompleted(() -> report("loss", now(), null, "lease"))
            .build());
        client.getWatchClient().watch(
            ByteSequence.from("/service/db/tick", UTF_8),
            response -> response.getEvents().forEach(it -> report("event", now(), response, it.getKeyValue().getVersion())),
            error -> report("interruption", now(), null, "watch: " + error),
            () -> report("loss", now(), null, "watch"));
    }

    /** Returns when the next call is due. The result is null if the call fails. */
    private <T extends Response> CompletableFuture<T> call(String kind, CompletableFuture<T> sent) throws InterruptedException {
        long began = now();
        var reported = sent.copy().orTimeout(deadlineSecs, TimeUnit.SECONDS).handle((response, error) -> {
            report(error == null ? kind : "failure", began, response, error == null ? "" : kind + ": " + error);
            return response;
        });
        TimeUnit.SECONDS.sleep(intervalSecs);
        return reported;
    }

    private void report(String kind, long at, Response response, Object detail) {
        var member = Long.toUnsignedString(response == null ? 0 : response.getHeader().getMemberId());
        System.out.println("%s %s %d %s %s".formatted(name, kind, at, member, detail).replace('\n', ' '));
    }

    private static long now() {
        return System.currentTimeMillis();
    }
}
