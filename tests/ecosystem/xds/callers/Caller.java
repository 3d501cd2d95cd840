import com.google.protobuf.StringValue;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.MethodDescriptor;
import io.grpc.StatusRuntimeException;
import io.grpc.TlsChannelCredentials;
import io.grpc.protobuf.ProtoUtils;
import io.grpc.stub.ClientCalls;
import java.io.File;
import java.io.IOException;
import java.util.HashMap;
import java.util.concurrent.TimeUnit;

/** The same as caller.py, with grpc-java. */
public class Caller {
    private static final StringValue EMPTY = StringValue.getDefaultInstance();
    private static final MethodDescriptor<StringValue, StringValue> NAME =
        MethodDescriptor.newBuilder(ProtoUtils.marshaller(EMPTY), ProtoUtils.marshaller(EMPTY))
            .setType(MethodDescriptor.MethodType.UNARY)
            .setFullMethodName("test.Backend/Name")
            .build();

    public static void main(String[] targets) throws InterruptedException, IOException {
        var tls = TlsChannelCredentials.newBuilder().trustManager(new File("orders.crt")).build();
        var channels = new HashMap<String, Channel>();
        for (var target : targets) {
            var credentials = target.equals("xds:///orders") ? tls : InsecureChannelCredentials.create();
            channels.put(target, Grpc.newChannelBuilder(target, credentials).build());
        }
        while (true) {
            for (var target : targets) {
                System.out.println(target + " " + call(channels.get(target)));
                Thread.sleep(10);
            }
        }
    }

    private static String call(Channel channel) {
        try {
            var options = CallOptions.DEFAULT.withDeadlineAfter(1, TimeUnit.MINUTES);
            return ClientCalls.blockingUnaryCall(channel, NAME, options, EMPTY).getValue();
        } catch (StatusRuntimeException error) {
            return "failed: " + error.getMessage().replace('\n', ' ');
        }
    }
}
