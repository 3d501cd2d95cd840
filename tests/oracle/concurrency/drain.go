package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.uber.org/zap"
)

// drain takes items from a filled queue until the rounds or the time are over, and prints the items per second.
func drain(workers, rounds int, duration time.Duration) error {
	queues := make(chan *recipe.Queue, workers)
	for range workers {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{*endpoint}, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		defer client.Close()
		if _, err := client.Get(context.Background(), "ready"); err != nil {
			return err
		}
		queues <- recipe.NewQueue(client, "contended/queue")
	}
	var taken atomic.Int64
	began, ended := time.Now(), make(chan error, 1)
	go func() {
		ended <- all(workers, func() error {
			queue := <-queues
			for range rounds {
				if _, err := queue.Dequeue(); err != nil {
					return err
				}
				taken.Add(1)
			}
			return nil
		})
	}()
	var err error
	select {
	case err = <-ended:
	case <-time.After(duration):
	}
	fmt.Println(float64(taken.Load()) / time.Since(began).Seconds())
	return err
}
