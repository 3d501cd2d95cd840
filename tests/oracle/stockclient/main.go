// Stockclient runs clientv3 with its default settings for tests/checkers/stock_clients, whose clients.py
// describes the arguments, the input and the output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

type application struct {
	*clientv3.Client
	name string
}

func main() {
	seconds := func(index int) time.Duration { return must(time.ParseDuration(os.Args[index] + "s")) }
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		config, profile := clientv3.Config{Endpoints: words[1:], Logger: zap.NewNop()}, "certificate/"
		// This also limits the first renewal, which comes while all clients start and log in.
		config.DialTimeout = seconds(1)
		if strings.Contains(words[0], "password") {
			profile, config.Username = "password/", "password"
			config.Password = strings.TrimSpace(string(must(os.ReadFile(profile + "password"))))
		}
		if strings.HasPrefix(words[1], "https:") {
			files := transport.TLSInfo{TrustedCAFile: profile + "ca.crt", CertFile: profile + "client.crt", KeyFile: profile + "client.key"}
			config.TLS = must(files.ClientConfig())
		}
		if client := (application{must(clientv3.New(config)), words[0]}); strings.Contains(client.name, "quiet") {
			go client.waitQuietly()
		} else {
			go client.run(seconds(1), seconds(2), seconds(3))
		}
	}
}

func (client application) report(kind string, at time.Time, member uint64, detail any) {
	fmt.Println(client.name, kind, at.UnixMilli(), member, detail)
}

func (client application) run(ttl, deadline, interval time.Duration) {
	key, report := "app/"+client.name, client.report
	call := func(kind string, send func(context.Context) (uint64, error)) {
		ctx, cancel := context.WithTimeout(context.Background(), deadline)
		defer cancel()
		began := time.Now()
		if member, err := send(ctx); err != nil {
			report("failure", began, 0, kind+": "+err.Error())
		} else {
			report(kind, began, member, "")
		}
	}

	lease := clientv3.NoLease
	for ; lease == clientv3.NoLease; time.Sleep(interval) {
		call("grant", func(ctx context.Context) (uint64, error) {
			response, err := client.Grant(ctx, int64(ttl.Seconds()))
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
		for response := range client.Watch(context.Background(), "/service/db/tick") {
			for _, event := range response.Events {
				report("event", time.Now(), response.Header.MemberId, event.Kv.Version)
			}
		}
		report("loss", time.Now(), 0, "watch")
	}()

	for ; ; time.Sleep(interval) {
		go call("put", func(ctx context.Context) (uint64, error) {
			response, err := client.Put(ctx, key, "", clientv3.WithLease(lease))
			if err != nil {
				return 0, err
			}
			return response.Header.MemberId, nil
		})
		time.Sleep(interval)
		go call("get", func(ctx context.Context) (uint64, error) {
			response, err := client.Get(ctx, key)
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
