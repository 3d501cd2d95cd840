// The client of `keystead-testbed serve`, whose main.rs describes the protocol.

package robustness

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

type fields map[string]any

// A testbed sends one request at a time, so only the test's own goroutine may use it.
type testbed struct {
	t         *testing.T
	requests  *json.Encoder
	responses *json.Decoder
}

// startTestbed starts a testbed that removes all its members and disks when the test ends.
func startTestbed(t *testing.T) *testbed {
	command := exec.Command(os.Getenv("KEYSTEAD_TESTBED"), "serve")
	command.Stderr = os.Stderr
	stdin, err := command.StdinPipe()
	require.NoError(t, err)
	stdout, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start(), "tests/checkers/robustness/run sets KEYSTEAD_TESTBED")

	t.Cleanup(func() {
		require.NoError(t, stdin.Close())
		require.NoError(t, command.Wait())
	})
	return &testbed{t, json.NewEncoder(stdin), json.NewDecoder(stdout)}
}

// call executes a request and returns its result. An error fails the test.
func call[Result any](b *testbed, op string, request fields) Result {
	b.t.Helper()
	request["op"] = op
	require.NoError(b.t, b.requests.Encode(request))

	var response struct {
		Result Result
		Error  string
	}
	require.NoError(b.t, b.responses.Decode(&response))
	if response.Error != "" {
		b.t.Fatalf("testbed: %s: %s", op, response.Error)
	}
	return response.Result
}

// do executes a request whose result does not matter.
func (b *testbed) do(op string, request fields) {
	b.t.Helper()
	call[any](b, op, request)
}
