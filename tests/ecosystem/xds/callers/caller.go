// The same as caller.py, with grpc-go.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/xds"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func main() {
	channels := map[string]*grpc.ClientConn{}
	for _, target := range os.Args[1:] {
		channel, err := grpc.NewClient(target, grpc.WithTransportCredentials(security(target)))
		if err != nil {
			log.Fatal(err)
		}
		channels[target] = channel
	}
	for {
		for target, channel := range channels {
			fmt.Println(target, call(channel))
			time.Sleep(10 * time.Millisecond)
		}
	}
}

func security(target string) credentials.TransportCredentials {
	if target != "xds:///orders" {
		return insecure.NewCredentials()
	}
	tls, err := credentials.NewClientTLSFromFile("orders.crt", "")
	if err != nil {
		log.Fatal(err)
	}
	return tls
}

func call(channel *grpc.ClientConn) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var name wrapperspb.StringValue
	if err := channel.Invoke(ctx, "/test.Backend/Name", &wrapperspb.StringValue{}, &name); err != nil {
		return fmt.Sprintf("failed: %q", err)
	}
	return name.Value
}
