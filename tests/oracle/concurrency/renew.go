package main

import (
	"context"
	"errors"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// renew waits for the first renewal of a lease, while its client writes more often than it opens its keepalive stream.
// Only one of the client's endpoints needs to serve it.
func renew() error {
	client, err := connectForMove()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	var lease *clientv3.LeaseGrantResponse
	// The repetitions give the client time to connect to all endpoints.
	for range 10 {
		persist(func() error {
			lease, err = client.Grant(ctx, 600)
			return err
		})
	}
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		return err
	}
	for {
		select {
		case renewal := <-renewals:
			if renewal == nil {
				return errors.New("the lease was never renewed")
			}
			return nil
		case <-time.After(300 * time.Millisecond):
			_, _ = client.Put(ctx, "busy", "")
		}
	}
}
