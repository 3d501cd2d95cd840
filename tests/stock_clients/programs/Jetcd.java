import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Response;
import io.etcd.jetcd.lease.LeaseGrantResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import java.io.File;
import java.util.Arrays;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Runs jetcd with its default settings. ../clients.py describes the arguments, the input and the output. */
public record Jetcd(String name, Client client, long ttlSecs, long deadlineSecs) implements Runnable {
    public static void main(String[] arguments) throws Exception {
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var words = input.nextLine().split(" ");
            var builder = Client.builder().endpoints(Arrays.copyOfRange(words, 1, words.length));
            if (words[1].startsWith("https:")) {
                builder.authority("localhost").sslContext(tls ->
                    tls.trustManager(new File("ca.crt")).keyManager(new File("tls.crt"), new File("tls.key")));
            }
            long ttlSecs = Long.parseLong(arguments[0]), deadlineSecs = Long.parseLong(arguments[1]);
            new Thread(new Jetcd(words[0], builder.build(), ttlSecs, deadlineSecs)).start();
        }
    }

    @Override
    public void run() {
        try {
            LeaseGrantResponse lease = null;
            while (lease == null) {
                lease = call("grant", client.getLeaseClient().grant(ttlSecs));
            }
            openStreams(lease.getID());
            var key = ByteSequence.from(name, UTF_8);
            var leased = PutOption.builder().withLeaseId(lease.getID()).build();
            while (true) {
                call("put", client.getKVClient().put(key, ByteSequence.EMPTY, leased));
                // In a fixed order, round robin could send the bad member only gets, which jetcd repeats.
                if (Math.random() < 0.5) {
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
            WatchOption.builder().withRevision(1).build(),
            response -> response.getEvents().forEach(it -> report("event", now(), response, it.getKeyValue().getVersion())),
            error -> report("interruption", now(), null, "watch: " + error),
            () -> report("loss", now(), null, "watch"));
    }

    /** Returns null if the call fails. */
    private <T extends Response> T call(String kind, CompletableFuture<T> sent) throws InterruptedException {
        long began = now();
        T response = null;
        try {
            response = sent.get(deadlineSecs, TimeUnit.SECONDS);
            report(kind, began, response, "");
        } catch (ExecutionException | TimeoutException error) {
            report("failure", began, null, kind + ": " + error);
        }
        Thread.sleep(250);
        return response;
    }

    private void report(String kind, long at, Response response, Object detail) {
        var member = Long.toUnsignedString(response == null ? 0 : response.getHeader().getMemberId());
        System.out.println("%s %s %d %s %s".formatted(name, kind, at, member, detail).replace('\n', ' '));
    }

    private static long now() {
        return System.currentTimeMillis();
    }
}
