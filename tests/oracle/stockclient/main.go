// Stockclient runs clientv3 with its default settings for tests/stock_clients, whose clients.py
// describes the arguments, the input and the output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

func main() {
	ttlSecs, deadlineSecs := must(strconv.Atoi(os.Args[1])), must(strconv.Atoi(os.Args[2]))
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		config := clientv3.Config{Endpoints: words[1:], Logger: zap.NewNop()}
		if strings.HasPrefix(words[1], "https:") {
			files := transport.TLSInfo{TrustedCAFile: "ca.crt", CertFile: "tls.crt", KeyFile: "tls.key"}
			config.TLS = must(files.ClientConfig())
		}
		go run(words[0], must(clientv3.New(config)), int64(ttlSecs), time.Duration(deadlineSecs)*time.Second)
	}
}

func run(name string, client *clientv3.Client, ttlSecs int64, deadline time.Duration) {
	report := func(kind string, at time.Time, member uint64, detail any) {
		fmt.Println(name, kind, at.UnixMilli(), member, detail)
	}
	call := func(kind string, send func(context.Context) (uint64, error)) {
		ctx, cancel := context.WithTimeout(context.Background(), deadline)
		defer cancel()
		began := time.Now()
		if member, err := send(ctx); err != nil {
			report("failure", began, 0, kind+": "+err.Error())
		} else {
			report(kind, began, member, "")
		}
		time.Sleep(250 * time.Millisecond)
	}

	lease := clientv3.NoLease
	for lease == clientv3.NoLease {
		call("grant", func(ctx context.Context) (uint64, error) {
			response, err := client.Grant(ctx, ttlSecs)
			if err != nil {
				return 0, err
			}
			lease = response.ID
			return response.MemberId, nil
		})
	}
	go func() {
		for response := range must(client.KeepAlive(context.Background(), lease)) {
			report("renewal", time.Now(), response.MemberId, "")
		}
		report("loss", time.Now(), 0, "lease")
	}()
	go func() {
		for response := range client.Watch(context.Background(), "/service/db/tick", clientv3.WithRev(1)) {
			for _, event := range response.Events {
				report("event", time.Now(), response.Header.MemberId, event.Kv.Version)
			}
		}
		report("loss", time.Now(), 0, "watch")
	}()

	for {
		call("put", func(ctx context.Context) (uint64, error) {
			response, err := client.Put(ctx, name, "", clientv3.WithLease(lease))
			if err != nil {
				return 0, err
			}
			return response.Header.MemberId, nil
		})
		call("get", func(ctx context.Context) (uint64, error) {
			response, err := client.Get(ctx, name)
			if err != nil {
				return 0, err
			}
			return response.Header.MemberId, nil
		})
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
