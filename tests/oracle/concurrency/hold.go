package main

import (
	"context"
	"fmt"
	"path"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.uber.org/zap"
)

// holdTTL outlasts any test, in seconds.
const holdTTL = 3600

// hold queues for a lock, or registers the endpoint value under the key name. It returns only after an error.
func hold(kind, name, value string) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{*endpoint}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer client.Close()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(holdTTL))
	if err != nil {
		return err
	}
	ctx := context.Background()
	switch kind {
	case "lock":
		err = concurrency.NewMutex(session, name).Lock(ctx)
	case "election":
		err = concurrency.NewElection(session, name).Campaign(ctx, value)
	case "read":
		err = recipe.NewRWMutex(session, name).RLock()
	case "write":
		err = recipe.NewRWMutex(session, name).Lock()
	case "endpoint":
		err = addEndpoint(ctx, client, name, value, clientv3.WithLease(session.Lease()))
	case "permanent-endpoint":
		err = addEndpoint(ctx, client, name, value)
	default:
		err = fmt.Errorf("unknown recipe %q", kind)
	}
	if err != nil {
		return err
	}
	<-session.Done()
	return fmt.Errorf("the session of %s has expired", name)
}

func addEndpoint(ctx context.Context, client *clientv3.Client, key, address string, options ...clientv3.OpOption) error {
	manager, err := endpoints.NewManager(client, path.Dir(key))
	if err != nil {
		return err
	}
	return manager.AddEndpoint(ctx, key, endpoints.Endpoint{Addr: address}, options...)
}
