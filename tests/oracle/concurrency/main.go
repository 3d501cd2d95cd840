// Concurrency tests a member with etcd's Go client and its concurrency package: locks, an election, STM, and
// watches and sessions during restarts of the server. It starts and restarts the server itself:
//
//	concurrency -- ./keystead serve --data-dir DIR --listen-client-urls URL ...
//
// It prints a line for each passed check and exits with 1 after the first failure. The other modes use a running server,
// together with clients in other languages:
//
//	concurrency -endpoint URL -contend lock -workers 3 -rounds 20    uses the same lock, election or queue
//	concurrency -endpoint URL -register SERVICE                      registers a service endpoint and finds the other client's
//	concurrency -endpoint URL -resolve SERVICE                       prints the addresses that gRPC's resolver finds
//	concurrency -endpoint URL -guard                                 writes under a lock until stdin is closed
//	concurrency -endpoint URL -hold KIND NAME [VALUE]                queues for a lock or registers an endpoint, until it is killed
//	concurrency -endpoint URL,URL -move                              writes, watches and holds a lock while a standby takes over
//	concurrency -endpoint URL,URL -renew                             renews a lease while it writes, in each of several clients
//	concurrency -keep TTL,TTL PROFILE...                             holds locks, and reports those that it loses
//	concurrency -relock CLIENTS PROFILE                              holds locks, and takes those again that it loses
//	concurrency -endpoint URL -drain 2s -workers 3 -rounds 20        measures how fast the queue recipe takes items
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const limit = 180 * time.Second

var (
	endpoint  = flag.String("endpoint", "http://127.0.0.1:2379", "the member's client URL")
	contended = flag.String("contend", "", "the recipe to use: lock, election, rwlock, queue or barrier")
	service   = flag.String("register", "", "the service for which to register an endpoint")
	followed  = flag.String("resolve", "", "the service whose addresses to print")
	workers   = flag.Int("workers", 3, "the number of concurrent workers")
	guarded   = flag.Bool("guard", false, "write under a lock until stdin is closed")
	heldKind  = flag.String("hold", "", "what to hold: lock, election, read, write, endpoint or permanent-endpoint")
	moved     = flag.Bool("move", false, "write, watch and hold a lock until stdin is closed")
	renewed   = flag.Bool("renew", false, "renew a lease while writing")
	keptTTLs  = flag.String("keep", "", "the TTLs of the locks to hold, in seconds")
	relockers = flag.Int("relock", 0, "the number of clients that take their lock again when it is lost")
	drained   = flag.Duration("drain", 0, "how long to take items from a filled queue")
	rounds    = flag.Int("rounds", 20, "the number of rounds per worker")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if *contended != "" {
		if err := contend(*contended, *workers, *rounds); err != nil {
			log.Fatalf("FAIL %v", err)
		}
		return
	}
	if *keptTTLs != "" {
		if err := keep(*keptTTLs, flag.Args()); err != nil {
			log.Fatalf("FAIL %v", err)
		}
		return
	}
	if *relockers > 0 {
		log.Fatalf("FAIL %v", relock(*relockers, flag.Arg(0)))
	}
	if *drained > 0 {
		if err := drain(*workers, *rounds, *drained); err != nil {
			log.Fatalf("FAIL %v", err)
		}
		return
	}
	if *moved {
		if err := move(); err != nil {
			log.Fatalf("FAIL %v", err)
		}
		return
	}
	if *renewed {
		if err := all(*workers, renew); err != nil {
			log.Fatalf("FAIL %v", err)
		}
		return
	}
	if *service != "" {
		if err := register(*service); err != nil {
			log.Fatalf("FAIL %v", err)
		}
		return
	}
	if *followed != "" {
		log.Fatalf("FAIL %v", resolve(*followed))
	}
	if *heldKind != "" {
		log.Fatalf("FAIL %v", hold(*heldKind, flag.Arg(0), flag.Arg(1)))
	}
	if *guarded {
		if err := guard(); err != nil {
			log.Fatalf("FAIL %v", err)
		}
		return
	}
	if flag.NArg() == 0 {
		log.Fatal("concurrency: the server's command is missing; give it after --")
	}
	server := &member{command: flag.Args()}
	err := run(server)
	server.stop(syscall.SIGKILL)
	if err != nil {
		log.Fatalf("FAIL %v", err)
	}
}

func run(server *member) error {
	if err := server.start(); err != nil {
		return err
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{*endpoint}, DialTimeout: 5 * time.Second, Logger: zap.NewNop(),
	})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	// The first call waits until the server is up.
	if _, err := client.Get(ctx, "ready"); err != nil {
		return fmt.Errorf("the server does not answer: %w", err)
	}
	checks := []struct {
		name string
		run  func(context.Context, *clientv3.Client, *member) error
	}{
		{"locks exclude each other", locksExclude},
		{"a try-lock fails while the lock is held", tryLock},
		{"a lock ends with its session", lockEndsWithSession},
		{"every candidate of an election leads once", election},
		{"STM transfers keep the sum", stm},
		{"a watch loses no event during restarts", watchDuringRestarts},
		{"a session and its lock survive a restart", sessionDuringRestart},
		{"a watch below the compacted revision is canceled", compactedWatch},
	}
	for _, check := range checks {
		if err := check.run(ctx, client, server); err != nil {
			return fmt.Errorf("%s: %w", check.name, err)
		}
		fmt.Println("ok  ", check.name)
	}
	return nil
}

type member struct {
	command []string
	process *exec.Cmd
}

func (s *member) start() error {
	s.process = exec.Command(s.command[0], s.command[1:]...)
	s.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.process.Stderr = os.Stderr
	return s.process.Start()
}

func (s *member) stop(signal syscall.Signal) {
	if s.process != nil {
		_ = s.process.Process.Signal(signal)
		_ = s.process.Wait()
	}
}

func (s *member) restart(signal syscall.Signal) error {
	s.stop(signal)
	return s.start()
}

// locksExclude lets eight sessions increment a counter with a read and an unconditional write, each under the lock.
func locksExclude(ctx context.Context, client *clientv3.Client, _ *member) error {
	const workers, rounds = 8, 10
	work := func() error {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(30))
		if err != nil {
			return err
		}
		defer session.Close()
		mutex := concurrency.NewMutex(session, "/locks/counter")
		for range rounds {
			if err := mutex.Lock(ctx); err != nil {
				return err
			}
			value, err := number(ctx, client, "counter")
			if err != nil {
				return err
			}
			if _, err := client.Put(ctx, "counter", strconv.Itoa(value+1)); err != nil {
				return err
			}
			if err := mutex.Unlock(ctx); err != nil {
				return err
			}
		}
		return nil
	}
	if err := all(workers, work); err != nil {
		return err
	}
	value, err := number(ctx, client, "counter")
	if err == nil && value != workers*rounds {
		err = fmt.Errorf("the counter is %d after %d increments", value, workers*rounds)
	}
	return err
}

func tryLock(ctx context.Context, client *clientv3.Client, _ *member) error {
	first, err := concurrency.NewSession(client)
	if err != nil {
		return err
	}
	defer first.Close()
	second, err := concurrency.NewSession(client)
	if err != nil {
		return err
	}
	defer second.Close()
	held := concurrency.NewMutex(first, "/locks/try")
	wanted := concurrency.NewMutex(second, "/locks/try")
	if err := held.TryLock(ctx); err != nil {
		return err
	}
	if err := wanted.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		return fmt.Errorf("expected ErrLocked, got %v", err)
	}
	if err := held.Unlock(ctx); err != nil {
		return err
	}
	return wanted.TryLock(ctx)
}

func lockEndsWithSession(ctx context.Context, client *clientv3.Client, _ *member) error {
	begin := time.Now()
	holder, err := concurrency.NewSession(client, concurrency.WithTTL(5))
	if err != nil {
		return err
	}
	if err := concurrency.NewMutex(holder, "/locks/session").Lock(ctx); err != nil {
		return err
	}
	waiter, err := concurrency.NewSession(client)
	if err != nil {
		return err
	}
	defer waiter.Close()
	// The holder stops renewing its lease, so the lease must expire and release the lock.
	holder.Orphan()
	if err := concurrency.NewMutex(waiter, "/locks/session").Lock(ctx); err != nil {
		return err
	}
	if waited := time.Since(begin); waited < 4*time.Second {
		return fmt.Errorf("the lock was released after %v, before the lease could expire", waited)
	}
	return nil
}

func election(ctx context.Context, client *clientv3.Client, _ *member) error {
	const candidates = 4
	var order []string
	var guard sync.Mutex
	index := 0
	campaign := func() error {
		session, err := concurrency.NewSession(client)
		if err != nil {
			return err
		}
		defer session.Close()
		guard.Lock()
		name := fmt.Sprintf("candidate-%d", index)
		index++
		guard.Unlock()
		election := concurrency.NewElection(session, "/election")
		if err := election.Campaign(ctx, name); err != nil {
			return err
		}
		leader, err := election.Leader(ctx)
		if err != nil {
			return err
		}
		if got := string(leader.Kvs[0].Value); got != name {
			return fmt.Errorf("%s leads, but the server reports %s", name, got)
		}
		if err := election.Proclaim(ctx, name+" proclaims"); err != nil {
			return err
		}
		guard.Lock()
		order = append(order, name)
		guard.Unlock()
		return election.Resign(ctx)
	}
	if err := all(candidates, campaign); err != nil {
		return err
	}
	if len(order) != candidates {
		return fmt.Errorf("only %v have led", order)
	}
	return nil
}

func stm(ctx context.Context, client *clientv3.Client, _ *member) error {
	const accounts, workers, transfers, start = 5, 6, 15, 100
	account := func(n int) string { return fmt.Sprintf("account/%d", n) }
	for n := range accounts {
		if _, err := client.Put(ctx, account(n), strconv.Itoa(start)); err != nil {
			return err
		}
	}
	work := func() error {
		for transfer := range transfers {
			from, to := account(transfer%accounts), account((transfer*3+1)%accounts)
			if from == to {
				continue
			}
			_, err := concurrency.NewSTM(client, func(stm concurrency.STM) error {
				source, _ := strconv.Atoi(stm.Get(from))
				sink, _ := strconv.Atoi(stm.Get(to))
				stm.Put(from, strconv.Itoa(source-1))
				stm.Put(to, strconv.Itoa(sink+1))
				return nil
			}, concurrency.WithAbortContext(ctx))
			if err != nil {
				return err
			}
		}
		return nil
	}
	if err := all(workers, work); err != nil {
		return err
	}
	sum := 0
	for n := range accounts {
		value, err := number(ctx, client, account(n))
		if err != nil {
			return err
		}
		sum += value
	}
	if sum != accounts*start {
		return fmt.Errorf("the sum changed from %d to %d", accounts*start, sum)
	}
	return nil
}

// watchDuringRestarts writes before and after a clean stop and a kill. The client's watch must resume by itself.
func watchDuringRestarts(ctx context.Context, client *clientv3.Client, server *member) error {
	const each = 20
	events := client.Watch(clientv3.WithRequireLeader(ctx), "watched/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	if first := <-events; first.Err() != nil {
		return first.Err()
	}
	written := 0
	put := func() error {
		for range each {
			if err := retry(ctx, func() error {
				_, err := client.Put(ctx, fmt.Sprintf("watched/%03d", written), "v")
				return err
			}); err != nil {
				return err
			}
			written++
		}
		return nil
	}
	if err := put(); err != nil {
		return err
	}
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		if err := server.restart(signal); err != nil {
			return err
		}
		if err := put(); err != nil {
			return err
		}
	}
	seen, last := map[string]bool{}, int64(0)
	for len(seen) < written {
		select {
		case response, open := <-events:
			if !open || response.Err() != nil {
				return fmt.Errorf("the watch failed after %d of %d events: %v", len(seen), written, response.Err())
			}
			for _, event := range response.Events {
				if event.Kv.ModRevision <= last {
					return fmt.Errorf("revision %d after %d", event.Kv.ModRevision, last)
				}
				last = event.Kv.ModRevision
				seen[string(event.Kv.Key)] = true
			}
		case <-ctx.Done():
			return fmt.Errorf("%d of %d events received: %w", len(seen), written, ctx.Err())
		}
	}
	return nil
}

func sessionDuringRestart(ctx context.Context, client *clientv3.Client, server *member) error {
	// Longer than a restart on a busy machine.
	session, err := concurrency.NewSession(client, concurrency.WithTTL(20))
	if err != nil {
		return err
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, "/locks/restart")
	if err := mutex.Lock(ctx); err != nil {
		return err
	}
	if err := server.restart(syscall.SIGKILL); err != nil {
		return err
	}
	if err := retry(ctx, func() error { _, err := client.Get(ctx, "ready"); return err }); err != nil {
		return err
	}
	select {
	case <-session.Done():
		return errors.New("the session ended")
	// The client renews the lease in every third of the TTL.
	case <-time.After(7 * time.Second):
	}
	owned, err := client.Txn(ctx).If(mutex.IsOwner()).Commit()
	if err != nil {
		return err
	}
	if !owned.Succeeded {
		return errors.New("the session has lost the lock")
	}
	return mutex.Unlock(ctx)
}

func compactedWatch(ctx context.Context, client *clientv3.Client, _ *member) error {
	response, err := client.Put(ctx, "compacted", "v")
	if err != nil {
		return err
	}
	revision := response.Header.Revision
	if _, err := client.Compact(ctx, revision, clientv3.WithCompactPhysical()); err != nil {
		return err
	}
	for refused := range client.Watch(ctx, "compacted", clientv3.WithRev(1)) {
		if refused.Err() == nil || refused.CompactRevision != revision {
			return fmt.Errorf("expected a cancel at %d, got %v at %d", revision, refused.Err(), refused.CompactRevision)
		}
		return nil
	}
	return errors.New("the watch ended without an error")
}

// retry repeats a call until it succeeds. The call must be safe to run twice.
func retry(ctx context.Context, call func() error) error {
	for {
		err := call()
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func number(ctx context.Context, client *clientv3.Client, key string) (int, error) {
	response, err := client.Get(ctx, key)
	if err != nil || len(response.Kvs) == 0 {
		return 0, err
	}
	return strconv.Atoi(string(response.Kvs[0].Value))
}

// all runs work in count goroutines and returns the first error.
func all(count int, work func() error) error {
	failures := make(chan error, count)
	for range count {
		go func() { failures <- work() }()
	}
	var first error
	for range count {
		if err := <-failures; first == nil {
			first = err
		}
	}
	return first
}
