// Certificates makes chains and key files from a seed, and lets etcd's TLS code judge them.
//
// For each case it writes the files, prints a line of JSON with etcd's verdict, and connects to the socket "socket" in
// the directory. There it shows the same chain to the verifier under test, and waits until the connection is closed.
package main

import (
	"crypto/tls"
	"encoding/json"
	"flag"
	"io"
	"math/rand/v2"
	"net"
	"os"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// verdict is one line of the output.
type verdict struct {
	// Shown is what is judged: a "client", a "server", or "files" with a certificate and its key.
	Shown   string   `json:"shown"`
	Host    string   `json:"host"`
	Allowed []string `json:"allowed"`
	// Refusal is etcd's error, or empty.
	Refusal string   `json:"refusal"`
	User    string   `json:"user"`
	Traits  []string `json:"traits"`
}

func main() {
	seed := flag.Uint64("seed", 1, "determines all choices, but not the keys")
	cases := flag.Uint64("cases", 100, "how many cases to make")
	directory := flag.String("directory", ".", "where to write the files")
	damaging := flag.Bool("damaging", false, "damage the extensions of certificates")
	flag.Parse()
	check(os.Chdir(*directory))
	own := (&generator{Rand: rand.New(rand.NewPCG(0, 0)), plain: true}).issue(nil, "own", false)
	check(os.WriteFile("own.crt", block("CERTIFICATE", own.der), 0o600))
	check(os.WriteFile("own.key", block("PRIVATE KEY", pkcs8(own.key)), 0o600))
	listener := must(net.Listen("unix", "etcd-socket"))
	for number := range *cases {
		g := &generator{Rand: rand.New(rand.NewPCG(*seed, number)), damaging: *damaging}
		v := verdict{Shown: pick(g, "client", "client", "client", "server", "server", "files")}
		show := func(net.Conn) {}
		var err error
		if v.Shown == "files" {
			g.writeKeyPair()
			_, err = transport.TLSInfo{CertFile: "case.crt", KeyFile: "case.key"}.ServerConfig()
		} else {
			v.Host = vary(g, "host", "a.example.com", "127.0.0.1", "A.Example.com", "example.com", "::1")
			v.Allowed = vary(g, "allowed", nil, []string{"*.example.com"}, []string{"b.test", "127.0.0.1"})
			show = shower(g.writeChain(), v.Shown, pick[uint16](g, tls.VersionTLS12, tls.VersionTLS13))
			go func() { connect("etcd-socket", show) }()
			conn := must(listener.Accept())
			err = judge(conn, &v)
			check(conn.Close())
		}
		if err != nil {
			v.Refusal = err.Error()
		}
		v.Traits = g.traits
		check(json.NewEncoder(os.Stdout).Encode(v))
		connect("socket", show)
	}
}

// shower returns the side of a handshake that shows the chain and verifies nothing.
func shower(chain tls.Certificate, side string, version uint16) func(net.Conn) {
	config := &tls.Config{
		Certificates:         []tls.Certificate{chain},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &chain, nil },
		InsecureSkipVerify:   true,
		MaxVersion:           version,
	}
	return func(conn net.Conn) {
		// The other side reports the result.
		if side == "client" {
			_ = tls.Client(conn, config).Handshake()
		} else {
			_ = tls.Server(conn, config).Handshake()
		}
	}
}

func connect(socket string, show func(net.Conn)) {
	conn := must(net.Dial("unix", socket))
	show(conn)
	check(conn.(*net.UnixConn).CloseWrite())
	_, _ = io.Copy(io.Discard, conn)
	check(conn.Close())
}

// judge performs the handshake as etcd does.
func judge(conn net.Conn, v *verdict) error {
	info := transport.TLSInfo{CertFile: "own.crt", KeyFile: "own.key", TrustedCAFile: "ca.crt", AllowedHostnames: v.Allowed, ServerName: v.Host}
	configure, wrap := info.ServerConfig, tls.Server
	if v.Shown == "server" {
		configure, wrap = info.ClientConfig, tls.Client
	}
	config, err := configure()
	if err != nil {
		return err
	}
	secured := wrap(conn, config)
	if err := secured.Handshake(); err != nil {
		return err
	}
	v.User = secured.ConnectionState().PeerCertificates[0].Subject.CommonName
	return nil
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
