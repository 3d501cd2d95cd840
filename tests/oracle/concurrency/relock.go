package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// The default of Keystead's clients.
const relockTTLSecs = 10

// relock is the counterpart of `keystead-bench hold`, with the same arguments and output.
func relock(clients int, profile string) error {
	endpoints, err := os.ReadFile(filepath.Join(profile, "endpoints"))
	if err != nil {
		return err
	}
	encryption, err := tlsOfProfile(profile)
	if err != nil {
		return err
	}
	restarted := make(chan struct{})
	for number := range clients {
		client, err := clientv3.New(clientv3.Config{
			Endpoints: strings.Fields(string(endpoints)), TLS: encryption, Logger: zap.NewNop(),
		})
		if err != nil {
			return err
		}
		go func() {
			for {
				persist(func() error { return holdUntilLost(client, number, restarted) })
			}
		}()
		time.Sleep(relockTTLSecs * time.Second / time.Duration(3*clients))
	}
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	close(restarted)
	select {}
}

// tlsOfProfile uses the certificates that the profile has. Without a CA it returns nil.
func tlsOfProfile(profile string) (*tls.Config, error) {
	existing := func(name string) string {
		file := filepath.Join(profile, name)
		if _, err := os.Stat(file); err != nil {
			return ""
		}
		return file
	}
	files := transport.TLSInfo{
		TrustedCAFile: existing("ca.crt"), CertFile: existing("client.crt"), KeyFile: existing("client.key"),
	}
	if files.TrustedCAFile == "" {
		return nil, nil
	}
	return files.ClientConfig()
}

func holdUntilLost(client *clientv3.Client, number int, restarted <-chan struct{}) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(relockTTLSecs))
	if err != nil {
		return err
	}
	defer session.Close()
	held, cancel := context.WithCancel(context.Background())
	go func() {
		<-session.Done()
		cancel()
	}()
	if err := concurrency.NewMutex(session, fmt.Sprintf("app/%d-%d", os.Getpid(), number)).Lock(held); err != nil {
		return err
	}
	fmt.Println(number, "holds")
	select {
	case <-held.Done():
	case <-restarted:
		if retry(held, func() error { _, err := client.Get(held, "app/key"); return err }) == nil {
			fmt.Println(number, "back")
		}
	}
	<-held.Done()
	fmt.Println(number, "lost")
	return nil
}
