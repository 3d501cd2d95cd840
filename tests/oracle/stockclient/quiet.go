package main

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// The test revokes this lease at its end.
const gateLease = 1

// waitQuietly waits in each way behind a key with gateLease, and receives nothing until then.
func (client application) waitQuietly() {
	ctx := context.Background()
	// The lease outlasts the test without renewals, so the connections are idle.
	session := must(concurrency.NewSession(client.Client, concurrency.WithTTL(3600)))
	session.Orphan()
	waits := map[string]func(prefix string) error{
		"watch": func(prefix string) error {
			response := <-client.Watch(ctx, prefix+"/gate")
			if len(response.Events) == 0 && response.Err() == nil {
				return context.Canceled
			}
			return response.Err()
		},
		"mutex":    func(prefix string) error { return concurrency.NewMutex(session, prefix).Lock(ctx) },
		"campaign": func(prefix string) error { return concurrency.NewElection(session, prefix).Campaign(ctx, "") },
		"service": func(prefix string) error {
			request := v3lockpb.LockRequest{Name: []byte(prefix), Lease: int64(session.Lease())}
			_, err := v3lockpb.NewLockClient(client.ActiveConnection()).Lock(ctx, &request)
			return err
		},
	}
	for way, wait := range waits {
		prefix := "app/" + client.name + "/" + way
		must(client.Put(ctx, prefix+"/gate", "", clientv3.WithLease(gateLease)))
		defer client.report("waiting", time.Now(), 0, way)
		go func() {
			if err := wait(prefix); err != nil {
				client.report("loss", time.Now(), 0, "watch of "+way+": "+err.Error())
			} else {
				client.report("woken", time.Now(), 0, way)
			}
		}()
	}
}
