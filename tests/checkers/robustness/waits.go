// Waits for conditions of a cluster, so that a slow machine makes a run longer and not weaker.

package robustness

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// waitLimit leaves room for a busy machine.
	waitLimit    = 90 * time.Second
	attemptLimit = 5 * time.Second
	pollInterval = 50 * time.Millisecond
)

// eventually repeats an attempt until it succeeds. It fails the test if a member exits by itself.
func (c *cluster) eventually(what string, attempt func(context.Context) error) {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(pollInterval) {
		ctx, cancel := context.WithTimeout(c.t.Context(), attemptLimit)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return
		}

		for _, m := range c.members {
			c.requireNoExit(m)
		}
		if time.Since(began) > waitLimit {
			c.t.Fatalf("waited %v for %s: %v", waitLimit, what, err)
		}
	}
}

// awaitStatus returns the member's first status that passes the test.
func (c *cluster) awaitStatus(m *member, what string, test func(*pb.StatusResponse) bool) (status *pb.StatusResponse) {
	c.t.Helper()
	c.eventually(fmt.Sprintf("%s to %s", m, what), func(ctx context.Context) (err error) {
		status, err = pb.NewMaintenanceClient(m.connection).Status(ctx, &pb.StatusRequest{})
		if err == nil && !test(status) {
			return fmt.Errorf("its status is %v", status)
		}
		return err
	})
	return status
}

func (c *cluster) status(m *member) *pb.StatusResponse {
	c.t.Helper()
	return c.awaitStatus(m, "report its status", func(*pb.StatusResponse) bool { return true })
}

func (c *cluster) awaitRevision(m *member, revision int64) {
	c.t.Helper()
	c.awaitStatus(m, fmt.Sprint("reach revision ", revision), func(status *pb.StatusResponse) bool {
		return status.Header.Revision >= revision
	})
}

// awaitWrites waits until a member has applied this many more writes.
func (c *cluster) awaitWrites(m *member, count int64) {
	c.t.Helper()
	c.awaitRevision(m, c.status(m).Header.Revision+count)
}

// awaitHealth waits until every member has a leader, and reports neither an alarm nor a condition.
func (c *cluster) awaitHealth() {
	c.t.Helper()
	for _, m := range c.members {
		c.awaitStatus(m, "be healthy", func(status *pb.StatusResponse) bool { return len(status.Errors) == 0 })
	}
}

// leader returns a member that reports itself as the leader. All members must run.
func (c *cluster) leader() (leader *member) {
	c.t.Helper()
	c.eventually("a leader", func(context.Context) error {
		for _, m := range c.members {
			if status := c.status(m); status.Leader == status.Header.MemberId {
				leader = m
				return nil
			}
		}
		return errors.New("no member leads")
	})
	return leader
}
