// Starts the members of a scenario, behind the testbed's relays and on the disks that it needs.

package robustness

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
)

// commonFlags make watches report progress, and send reads of recent history to the store's file.
var commonFlags = []string{"--watch-progress-notify-interval=100ms", "--ring-bytes=65536"}

type cluster struct {
	t       *testing.T
	testbed *testbed
	random  *rand.Rand
	members []*member
	network int
}

type member struct {
	// etcd's suite takes members of this type, but calls only EndpointsGRPC.
	e2e.EtcdProcess `json:"-"`

	Handle   int
	Name     string
	Endpoint string
	PeerURL  string `json:"peer_url"`
	Data     string
	Log      string

	index int
	// relay is the address at which the other members reach this one.
	relay string
	// disk is the testbed's handle, if the data is on a special disk.
	disk int
	// binary is nil for the tested one.
	binary *string
	flags  []string
	// connection carries the test's own calls, which are not part of the history.
	connection *grpc.ClientConn
}

func (m *member) EndpointsGRPC() []string { return []string{m.Endpoint} }

func (m *member) String() string { return m.Name }

func startCluster(t *testing.T, s scenario, random *rand.Rand) *cluster {
	c := &cluster{t: t, testbed: startTestbed(t), random: random}
	names := []string{"m0", "m1", "m2"}[:s.members]
	c.members = call[[]*member](c.testbed, "cluster", fields{"names": names})
	t.Cleanup(c.close)

	c.connect()
	if s.prepare != nil {
		s.prepare(c)
	}
	for _, m := range c.members {
		c.start(m)
	}
	return c
}

// connect puts a relay in front of each member's peer port, and dials its client port.
func (c *cluster) connect() {
	firstPort := call[int](c.testbed, "ports", fields{"count": len(c.members)})
	var relays, targets, initial []string
	var handles []int
	for index, m := range c.members {
		m.index, m.relay = index, fmt.Sprintf("127.0.0.1:%d", firstPort+index)
		relays, handles = append(relays, m.relay), append(handles, m.Handle)
		targets = append(targets, strings.TrimPrefix(m.PeerURL, "http://"))
		initial = append(initial, m.Name+"="+m.relayURL())
	}
	c.network = call[int](c.testbed, "network", fields{"relays": relays, "targets": targets, "members": handles})

	redial := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: pollInterval, MaxDelay: pollInterval},
		MinConnectTimeout: 10 * time.Second,
	}
	for _, m := range c.members {
		m.flags = append([]string{
			"--initial-cluster=" + strings.Join(initial, ","),
			"--initial-advertise-peer-urls=" + m.relayURL(),
		}, commonFlags...)

		var err error
		m.connection, err = grpc.NewClient(strings.TrimPrefix(m.Endpoint, "http://"),
			grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithConnectParams(redial))
		require.NoError(c.t, err)
	}
}

func (m *member) relayURL() string { return "http://" + m.relay }

// mount gives a member a special disk, or skips the test if this machine cannot mount one.
func (c *cluster) mount(m *member, op string, request fields) {
	disk := call[*struct {
		Handle int
		Data   string
	}](c.testbed, op, request)
	if disk == nil {
		c.t.Skip("the testbed has reported why it cannot mount the disk")
	}
	m.disk, m.Data = disk.Handle, disk.Data
}

// lastRelease returns the path of the last release's binary, which it builds if necessary.
func (c *cluster) lastRelease() *string {
	binary := os.Getenv("KEYSTEAD_EARLIER_BIN")
	if binary == "" {
		build := exec.Command("tests/member/upgrade/build-earlier")
		build.Stderr = os.Stderr
		output, err := build.Output()
		require.NoError(c.t, err, "building the last release")
		binary = strings.TrimSpace(string(output))
	}
	return &binary
}

// start launches a member without waiting for it.
func (c *cluster) start(m *member) {
	flags := append([]string{"--data-dir=" + m.Data}, m.flags...)
	c.testbed.do("start", fields{"handle": m.Handle, "binary": m.binary, "flags": flags})
}

// kill sends SIGKILL. It fails the test if the member has exited by itself.
func (c *cluster) kill(m *member) {
	c.requireNoExit(m)
	c.testbed.do("kill", fields{"handle": m.Handle})
}

func (c *cluster) requireNoExit(m *member) {
	if code := call[*int](c.testbed, "poll", fields{"handle": m.Handle}); code != nil {
		c.t.Fatalf("%s has exited by itself with the code %d", m, *code)
	}
}

// output returns what a member has logged in all its runs.
func (c *cluster) output(m *member) string {
	output, err := os.ReadFile(m.Log)
	require.NoError(c.t, err)
	return string(output)
}

// close removes the members before the testbed unmounts their disks.
func (c *cluster) close() {
	for _, m := range c.members {
		c.testbed.do("close", fields{"handle": m.Handle})
		if m.connection != nil {
			require.NoError(c.t, m.connection.Close())
		}
	}
}

// forSuite returns the members in the form that etcd's suite takes.
func (c *cluster) forSuite() *e2e.EtcdProcessCluster {
	processes := &e2e.EtcdProcessCluster{}
	for _, m := range c.members {
		processes.Procs = append(processes.Procs, m)
	}
	return processes
}
