// The scenarios, and the traffic of etcd's suite that they run under.

package robustness

import (
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

type scenario struct {
	name    string
	members int
	// prepare changes the members before their first start. The first member must retain its whole
	// log, which it does by default: a run writes less than one segment.
	prepare func(*cluster)
	faults  []fault
	// workloads are those among which the seed chooses.
	workloads []workload
}

var scenarios = []scenario{
	{"short", 3, patientElections, []fault{killLeader, isolateLeader}, []workload{etcdLeases}},
	{"kills", 3, nil, []fault{killLeader, killOne, killAll}, allWorkloads},
	{"freezes", 3, nil, []fault{freezeLeader, freezeOne}, allWorkloads},
	{"partitions", 3, nil, []fault{isolateLeader, isolateOne, cutOneWay}, allWorkloads},
	{"slow-links", 3, nil, []fault{slowFollower, slowFollower}, allWorkloads},
	{"transfers", 3, nil, []fault{transferLeadership, transferLeadership, transferLeadership}, allWorkloads},
	{"slow-disks", 3, lossyDisks, []fault{slowDisk, hangLeadersDisk}, allWorkloads},
	// Only etcd's traffic has the large values with which a member soon needs more space.
	{"full-disks", 3, smallDisks, []fault{fillDisks}, []workload{etcdPuts, etcdLeases}},
	{"alarms", 3, nil, []fault{raiseAlarm, raiseAlarm}, allWorkloads},
	{"power", 3, lossyDisks, []fault{cutOnePower, cutAllPower}, allWorkloads},
	{"single-member", 1, lossyDisks, []fault{killOne, cutOnePower}, allWorkloads},
	{"snapshots", 3, shortLogs, []fault{forceSnapshot}, allWorkloads},
	{"membership", 3, nil, []fault{replaceMember}, allWorkloads},
	{"mixed-releases", 3, mixedReleases, []fault{switchRelease, transferLeadership, killLeader, switchRelease}, allWorkloads},
}

type workload struct {
	name    string
	traffic traffic.Traffic
	profile traffic.Profile
}

// These are the four combinations that etcd's own exploratory tests use.
var (
	etcdPuts     = workload{"etcd-puts", traffic.EtcdPut, traffic.HighTrafficProfile}
	etcdLeases   = workload{"etcd-leases", traffic.EtcdPutDeleteLease, traffic.LowTraffic}
	allWorkloads = []workload{
		etcdPuts,
		etcdLeases,
		{"kubernetes-high", traffic.Kubernetes, traffic.HighTrafficProfile},
		{"kubernetes-low", traffic.Kubernetes, traffic.LowTraffic},
	}
)

// patientElections keeps a busy machine from causing an election. The suite does not retry its
// first and its last write.
func patientElections(c *cluster) {
	for _, m := range c.members {
		m.flags = append(m.flags, "--election-timeout=2500")
	}
}

func lossyDisks(c *cluster) {
	for _, m := range c.members {
		c.mount(m, "lossy_disk", fields{})
	}
}

const smallDiskMiB = 48

// smallDisks spares the first member, because a member with a full disk purges its log.
func smallDisks(c *cluster) {
	for _, m := range c.members[1:] {
		c.mount(m, "small_disk", fields{"size_mib": smallDiskMiB})
		m.flags = append(m.flags, "--wal-segment-bytes=1048576", "--unflushed-limit-bytes=1048576", "--flush-bytes=262144")
	}
}

func shortLogs(c *cluster) {
	for _, m := range c.members[1:] {
		m.flags = append(m.flags, "--wal-segment-bytes=65536", "--flush-bytes=16384")
	}
}

// mixedReleases keeps the last member on the last release, so that the cluster's format stays one
// that allows a rollback. The first member never runs it: the suite's compactor asks that member
// for its status, and panics if the revision goes back, as it can in 0.5.0 and earlier.
func mixedReleases(c *cluster) {
	c.members[2].binary = c.lastRelease()
}
