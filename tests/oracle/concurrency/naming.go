package main

import (
	"context"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	gresolver "google.golang.org/grpc/resolver"
	"google.golang.org/grpc/serviceconfig"
)

const (
	rustAddress = "10.0.0.1:80"
	goAddress   = "10.0.0.2:80"
)

// resolved receives the addresses that the resolver reports, in place of a gRPC connection.
type resolved struct {
	addresses chan []string
}

func (r *resolved) UpdateState(state gresolver.State) error {
	var addresses []string
	for _, endpoint := range state.Endpoints {
		for _, address := range endpoint.Addresses {
			addresses = append(addresses, address.Addr)
		}
	}
	slices.Sort(addresses)
	r.addresses <- addresses
	return nil
}

func (r *resolved) ReportError(error)                                    {}
func (r *resolved) NewAddress([]gresolver.Address)                       {}
func (r *resolved) ParseServiceConfig(string) *serviceconfig.ParseResult { return nil }

func (r *resolved) wait(ctx context.Context, expected ...string) error {
	for {
		select {
		case addresses := <-r.addresses:
			if slices.Equal(addresses, expected) {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("the resolver did not report %v in time", expected)
		}
	}
}

// register registers an endpoint of the service with a lease and waits until gRPC's resolver finds it and the Rust client's. Then it
// creates the key "found-by-go" and waits until the resolver reports that the Rust client's endpoint is gone.
func register(service string) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{*endpoint}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	manager, err := endpoints.NewManager(client, service)
	if err != nil {
		return err
	}
	lease, err := client.Grant(ctx, 60)
	if err != nil {
		return err
	}
	metadata := map[string]any{"language": "go", "tags": []any{"<a>", "b&c"}}
	own := endpoints.Endpoint{Addr: goAddress, Metadata: metadata}
	if err := manager.AddEndpoint(ctx, service+"/"+goAddress, own, clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	builder, err := resolver.NewBuilder(client)
	if err != nil {
		return err
	}
	connection := &resolved{addresses: make(chan []string, 16)}
	target := gresolver.Target{URL: url.URL{Scheme: "etcd", Path: "/" + service}}
	resolver, err := builder.Build(target, connection, gresolver.BuildOptions{})
	if err != nil {
		return err
	}
	defer resolver.Close()
	if err := connection.wait(ctx, rustAddress, goAddress); err != nil {
		return err
	}
	all, err := manager.List(ctx)
	if err != nil {
		return err
	}
	metadata["language"] = "rust"
	expected := endpoints.Endpoint{Addr: rustAddress, Metadata: metadata}
	if other := all[service+"/"+rustAddress]; !reflect.DeepEqual(other, expected) {
		return fmt.Errorf("found %v, not %v", other, expected)
	}
	if _, err := client.Put(ctx, "found-by-go", ""); err != nil {
		return err
	}
	if err := connection.wait(ctx, goAddress); err != nil {
		return err
	}
	_, err = client.Revoke(ctx, lease.ID)
	return err
}

// resolve prints a line with the addresses each time that gRPC's resolver reports them. If their number has grown, it
// first makes a call to the service through a balanced connection. It returns only after an error.
func resolve(service string) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{*endpoint}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	builder, err := resolver.NewBuilder(client)
	if err != nil {
		return err
	}
	balanced, err := grpc.NewClient("etcd:///"+service, grpc.WithResolvers(builder),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"round_robin"}`))
	if err != nil {
		return err
	}
	defer balanced.Close()
	connection := &resolved{addresses: make(chan []string, 16)}
	target := gresolver.Target{URL: url.URL{Scheme: "etcd", Path: "/" + service}}
	resolver, err := builder.Build(target, connection, gresolver.BuildOptions{})
	if err != nil {
		return err
	}
	defer resolver.Close()
	health := grpc_health_v1.NewHealthClient(balanced)
	known := 0
	for {
		select {
		case addresses := <-connection.addresses:
			if len(addresses) > known {
				if _, err := health.Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.WaitForReady(true)); err != nil {
					return err
				}
			}
			known = len(addresses)
			fmt.Println(strings.Join(addresses, " "))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
