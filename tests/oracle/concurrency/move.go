package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// move uses one client while a standby takes over from its source. It holds "move/locks/go" and waits for
// "move/locks/rust". Under its lock it writes new keys below "move/data/", which it also watches. When stdin is closed, it
// checks that no write or event was lost, unlocks, and takes the other lock. It reads etcdctl's variables for TLS and users.
func move() error {
	client, err := connectForMove()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*limit)
	defer cancel()
	var session *concurrency.Session
	persist(func() error {
		session, err = concurrency.NewSession(client)
		return err
	})
	own, other := concurrency.NewMutex(session, "move/locks/go"), concurrency.NewMutex(session, "move/locks/rust")
	persist(func() error { return own.Lock(ctx) })
	acquired := queueFor(ctx, client, other)
	events := client.Watch(ctx, "move/data/", clientv3.WithPrefix(), clientv3.WithRev(1))

	acknowledged, err := writeUntilStdinEnds(ctx, client, own)
	if err != nil {
		return err
	}
	if err := checkHistory(ctx, client, acknowledged, events); err != nil {
		return err
	}
	select {
	case err := <-acquired:
		return fmt.Errorf("the wait for the other client's lock ended early: %v", err)
	case <-session.Done():
		return errors.New("the session ended")
	default:
	}
	persist(func() error { return own.Unlock(ctx) })
	return <-acquired
}

// persist repeats a step before or after the move, which an election on a busy machine may interrupt.
func persist(step func() error) {
	for begin := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		err := step()
		if err == nil {
			return
		}
		if time.Since(begin) > limit {
			log.Fatalf("FAIL %v", err)
		}
	}
}

// queueFor returns when the mutex is in the queue of the other client's lock. The channel gets the result of its wait.
func queueFor(ctx context.Context, client *clientv3.Client, mutex *concurrency.Mutex) <-chan error {
	acquired := make(chan error, 1)
	acquired <- errors.New("not asked yet")
	persist(func() error {
		select {
		case <-acquired:
			go func() { acquired <- mutex.Lock(ctx) }()
		default:
		}
		queue, err := client.Get(ctx, "move/locks/rust/", clientv3.WithPrefix())
		if err == nil && queue.Count < 2 {
			return errors.New("the mutex is not in the queue")
		}
		return err
	})
	return acquired
}

func connectForMove() (*clientv3.Client, error) {
	// DialTimeout also limits the wait for a lease's first renewal, which is otherwise 5 s.
	config := clientv3.Config{Endpoints: strings.Split(*endpoint, ","), DialTimeout: 30 * time.Second, Logger: zap.NewNop()}
	config.Username, config.Password, _ = strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
	if authority := os.Getenv("ETCDCTL_CACERT"); authority != "" {
		files := transport.TLSInfo{
			TrustedCAFile: authority, CertFile: os.Getenv("ETCDCTL_CERT"), KeyFile: os.Getenv("ETCDCTL_KEY"),
		}
		var err error
		if config.TLS, err = files.ClientConfig(); err != nil {
			return nil, err
		}
	}
	return clientv3.New(config)
}

// writeUntilStdinEnds returns the revision of each acknowledged write. It prints the longest pause and the errors.
func writeUntilStdinEnds(ctx context.Context, client *clientv3.Client, own *concurrency.Mutex) (map[string]int64, error) {
	stop := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(stop)
	}()
	acknowledged, failures := map[string]int64{}, map[string]int{}
	last, pause := time.Now(), time.Duration(0)
	for number := 0; ; number++ {
		select {
		case <-stop:
			fmt.Printf("Go: %d writes, longest pause %v, errors %v\n", len(acknowledged), pause, failures)
			return acknowledged, nil
		case <-time.After(20 * time.Millisecond):
		}
		key := fmt.Sprintf("move/data/go/%d", number)
		call, cancel := context.WithTimeout(ctx, 10*time.Second)
		done, err := client.Txn(call).If(own.IsOwner()).Then(clientv3.OpPut(key, "")).Commit()
		cancel()
		if err != nil {
			failures[err.Error()]++
			continue
		}
		if !done.Succeeded {
			return nil, errors.New("the lock was lost")
		}
		acknowledged[key] = done.Header.Revision
		last, pause = time.Now(), max(pause, time.Since(last))
	}
}

// checkHistory compares the stored keys, each of which was written once, with the acknowledgements and the events.
func checkHistory(ctx context.Context, client *clientv3.Client, acknowledged map[string]int64, events clientv3.WatchChan) error {
	byRevision := clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortAscend)
	stored, err := client.Get(ctx, "move/data/", clientv3.WithPrefix(), byRevision)
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	var seen []*clientv3.Event
	for len(seen) < len(stored.Kvs) {
		response, open := <-events
		if !open || response.Err() != nil {
			return fmt.Errorf("the watch ended after %d events: %v", len(seen), response.Err())
		}
		seen = append(seen, response.Events...)
	}
	for at, kv := range stored.Kvs {
		if event := seen[at].Kv; string(event.Key) != string(kv.Key) || event.ModRevision != kv.ModRevision {
			return fmt.Errorf("event %d is %v, but the store has %v", at, event, kv)
		}
		if acknowledged[string(kv.Key)] == kv.ModRevision {
			delete(acknowledged, string(kv.Key))
		}
	}
	if len(acknowledged) > 0 {
		return fmt.Errorf("acknowledged writes are lost: %v", acknowledged)
	}
	return nil
}
