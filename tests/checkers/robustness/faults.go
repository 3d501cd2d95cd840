// The faults. Each begins in a healthy cluster under traffic, and repairs what it has broken.

package robustness

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

type fault func(*cluster)

const (
	// someWrites prove that a cluster makes progress during or after a fault.
	someWrites = 40
	// missedWrites usually fill more of the log than a member with shortLogs retains.
	missedWrites     = 300
	snapshotAttempts = 5
)

func pick[T any](c *cluster, choices ...T) T { return choices[c.random.IntN(len(choices))] }

// victim returns a random member, the leader more often than the others.
func (c *cluster) victim() *member { return pick(c, c.leader(), pick(c, c.members...)) }

func (c *cluster) others(m *member) []*member {
	return slices.Delete(slices.Clone(c.members), m.index, m.index+1)
}

// linger lets a fault last for a random time, which may be too short for an election.
func (c *cluster) linger() {
	time.Sleep(time.Duration(200+c.random.IntN(1600)) * time.Millisecond)
}

// outlast lets the fault of a member last until the others have continued without it.
func (c *cluster) outlast(m *member) { c.awaitWrites(c.others(m)[0], someWrites) }

func killLeader(c *cluster) {
	leader := c.leader()
	c.kill(leader)
	c.outlast(leader)
	c.start(leader)
}

func killOne(c *cluster) {
	victim := c.victim()
	c.kill(victim)
	c.linger()
	c.start(victim)
}

func killAll(c *cluster) {
	for _, m := range c.members {
		c.kill(m)
	}
	c.startAll()
}

// startAll gives one member a head start, in which it has no quorum.
func (c *cluster) startAll() {
	first := pick(c, c.members...)
	c.start(first)
	c.linger()
	for _, m := range c.others(first) {
		c.start(m)
	}
}

func freezeLeader(c *cluster) {
	leader := c.leader()
	c.testbed.do("pause", fields{"handle": leader.Handle})
	c.outlast(leader)
	c.testbed.do("resume", fields{"handle": leader.Handle})
}

func freezeOne(c *cluster) {
	victim := c.victim()
	c.testbed.do("pause", fields{"handle": victim.Handle})
	c.linger()
	c.testbed.do("resume", fields{"handle": victim.Handle})
}

func (c *cluster) setLinks(m *member, link any) {
	c.testbed.do("isolate", fields{"handle": c.network, "member": m.index, "link": link})
}

// isolateLeader drops the leader's messages, so that it must later truncate its log.
func isolateLeader(c *cluster) {
	leader := c.leader()
	c.setLinks(leader, "swallow")
	c.outlast(leader)
	c.setLinks(leader, "open")
}

func isolateOne(c *cluster) {
	victim := c.victim()
	c.setLinks(victim, pick(c, "hold", "swallow", "refuse"))
	c.linger()
	c.setLinks(victim, "open")
}

// cutOneWay drops the leader's messages to a follower, whose forwarded writes still arrive.
func cutOneWay(c *cluster) {
	leader := c.leader()
	follower := pick(c, c.others(leader)...)
	c.testbed.do("route", fields{"handle": c.network, "from": leader.index, "to": follower.index, "link": "swallow"})
	c.linger()
	c.setLinks(follower, "open")
}

// slowFollower delays a follower's messages, but by less than the traffic's request timeout.
func slowFollower(c *cluster) {
	follower := pick(c, c.others(c.leader())...)
	delay := time.Duration(20+c.random.IntN(30)) * time.Millisecond
	c.setLinks(follower, fields{"slow": fields{"secs": 0, "nanos": delay.Nanoseconds()}})
	c.awaitWrites(follower, 4*someWrites)
	c.setLinks(follower, "open")
}

func transferLeadership(c *cluster) { c.elect(pick(c, c.others(c.leader())...)) }

func (c *cluster) elect(m *member) {
	request := &pb.MoveLeaderRequest{TargetID: c.status(m).Header.MemberId}
	c.eventually("a transfer of the leadership", func(ctx context.Context) error {
		_, err := pb.NewMaintenanceClient(c.leader().connection).MoveLeader(ctx, request)
		return err
	})
}

func (c *cluster) slowSyncs(m *member, delay time.Duration) {
	c.testbed.do("slow_syncs", fields{"handle": m.disk, "delay_ms": delay.Milliseconds()})
}

func slowDisk(c *cluster) {
	victim := c.victim()
	c.slowSyncs(victim, time.Duration(50+c.random.IntN(500))*time.Millisecond)
	c.linger()
	c.slowSyncs(victim, 0)
}

func hangLeadersDisk(c *cluster) {
	leader := c.leader()
	c.slowSyncs(leader, waitLimit)
	defer c.slowSyncs(leader, 0)
	c.outlast(leader)
}

func (c *cluster) loseUnsyncedData(m *member) {
	c.testbed.do("cut_power", fields{"handle": m.disk, "seed": c.random.Uint64()})
}

func cutOnePower(c *cluster) {
	victim := c.victim()
	c.kill(victim)
	c.loseUnsyncedData(victim)
	c.linger()
	c.start(victim)
}

func cutAllPower(c *cluster) {
	for _, m := range c.members {
		c.kill(m)
	}
	for _, m := range c.members {
		c.loseUnsyncedData(m)
	}
	c.startAll()
}

// fillDisks fills the disk of one member, and then that of a second, which leaves no healthy majority.
func fillDisks(c *cluster) {
	var fillers []string
	for _, m := range c.members[1:] {
		filler := filepath.Join(filepath.Dir(m.Data), "filler")
		require.ErrorIs(c.t, os.WriteFile(filler, make([]byte, smallDiskMiB<<20), 0o600), syscall.ENOSPC)
		fillers = append(fillers, filler)

		c.awaitStatus(m, "notice its full disk", func(status *pb.StatusResponse) bool {
			return strings.Contains(strings.Join(status.Errors, " "), "condition:full")
		})
		c.linger()
	}
	for _, filler := range fillers {
		require.NoError(c.t, os.Remove(filler))
	}
}

// raiseAlarm raises NOSPACE in the log, so that apply refuses the writes that follow it there.
func raiseAlarm(c *cluster) {
	m := pick(c, c.members...)
	id := c.status(m).Header.MemberId
	send := func(action pb.AlarmRequest_AlarmAction) {
		request := &pb.AlarmRequest{Action: action, MemberID: id, Alarm: pb.AlarmType_NOSPACE}
		c.eventually("a change of the alarm", func(ctx context.Context) error {
			_, err := pb.NewMaintenanceClient(m.connection).Alarm(ctx, request)
			return err
		})
	}
	send(pb.AlarmRequest_ACTIVATE)
	c.linger()
	send(pb.AlarmRequest_DEACTIVATE)
}

// forceSnapshot keeps a member down until the leader has purged the entries that it needs.
func forceSnapshot(c *cluster) {
	first := 1 + c.random.IntN(2)
	leader, victim := c.members[first], c.members[3-first]
	snapshots := func() int { return strings.Count(c.output(victim), "replaced the store with a snapshot") }

	before := snapshots()
	for attempt := int64(1); snapshots() == before; attempt++ {
		require.LessOrEqual(c.t, attempt, int64(snapshotAttempts), "%s never needed a snapshot", victim)
		c.elect(leader)
		c.kill(victim)
		c.awaitWrites(leader, attempt*missedWrites)
		c.start(victim)
		c.awaitRevision(victim, c.status(leader).Header.Revision)
	}
}

// replaceMember removes a member, and adds an empty one at its address, as a learner or as a voter.
func replaceMember(c *cluster) {
	victim := c.victim()
	oldID := c.status(victim).Header.MemberId
	c.kill(victim)
	require.NoError(c.t, os.RemoveAll(victim.Data))

	// A change whose response is lost may have taken effect, so each step follows from the list.
	members := pb.NewClusterClient(c.others(victim)[0].connection)
	change := func(what string, step func(context.Context, *pb.Member) error) {
		c.eventually(what, func(ctx context.Context) error {
			list, err := members.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
			if err != nil {
				return err
			}
			for _, listed := range list.Members {
				if slices.Contains(listed.PeerURLs, victim.relayURL()) {
					return step(ctx, listed)
				}
			}
			return step(ctx, nil)
		})
	}

	change("the removal of a member", func(ctx context.Context, listed *pb.Member) (err error) {
		if listed != nil {
			_, err = members.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: oldID})
		}
		return err
	})
	addition := &pb.MemberAddRequest{PeerURLs: []string{victim.relayURL()}, IsLearner: pick(c, true, false)}
	change("the addition of a member", func(ctx context.Context, listed *pb.Member) (err error) {
		if listed == nil {
			_, err = members.MemberAdd(ctx, addition)
		}
		return err
	})

	victim.flags = append(victim.flags, "--initial-cluster-state=existing")
	c.start(victim)
	change("the promotion of a learner", func(ctx context.Context, listed *pb.Member) (err error) {
		if listed.IsLearner {
			_, err = members.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: listed.ID})
		}
		return err
	})
}

// switchRelease upgrades the second member or rolls it back, which changes the majority's release.
func switchRelease(c *cluster) {
	m := c.members[1]
	c.kill(m)
	if m.binary == nil {
		m.binary = c.lastRelease()
	} else {
		m.binary = nil
	}
	c.start(m)
}
