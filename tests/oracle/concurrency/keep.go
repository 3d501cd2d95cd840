package main

import (
	"context"
	"fmt"
	"io"
	"math/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// keep is the counterpart of tests/checkers/holders/programs/keeper.rs, with the same arguments and output.
func keep(ttls string, profiles []string) error {
	var holding, checked sync.WaitGroup
	stop := make(chan struct{})
	for number, profile := range profiles {
		endpoints, err := os.ReadFile(filepath.Join(profile, "endpoints"))
		if err != nil {
			return err
		}
		for _, text := range strings.Split(ttls, ",") {
			ttl, err := strconv.Atoi(text)
			if err != nil {
				return err
			}
			// clientv3 has no keepalives by default. These are etcdctl's.
			client, err := clientv3.New(clientv3.Config{
				Endpoints: strings.Fields(string(endpoints)), Logger: zap.NewNop(),
				DialKeepAliveTime: 2 * time.Second, DialKeepAliveTimeout: 6 * time.Second,
			})
			if err != nil {
				return err
			}
			holding.Add(1)
			checked.Add(1)
			go func() {
				defer checked.Done()
				if !keepsLock(client, fmt.Sprintf("app/%d-%d", number, ttl), ttl, holding.Done, stop) {
					fmt.Println(filepath.Base(profile), ttl, "the lock was lost")
				}
			}()
		}
	}
	holding.Wait()
	fmt.Println("ready")
	_, err := io.Copy(io.Discard, os.Stdin)
	close(stop)
	checked.Wait()
	return err
}

func keepsLock(client *clientv3.Client, name string, ttl int, holds func(), stop <-chan struct{}) bool {
	time.Sleep(time.Duration(rand.Int63n(int64(ttl) * int64(time.Second) / 3)))
	var session *concurrency.Session
	persist(func() (err error) {
		if session, err = concurrency.NewSession(client, concurrency.WithTTL(ttl)); err != nil {
			return err
		}
		return concurrency.NewMutex(session, name).Lock(context.Background())
	})
	holds()
	select {
	case <-session.Done():
		return false
	case <-stop:
		return true
	}
}
