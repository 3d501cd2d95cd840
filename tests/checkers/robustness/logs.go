// Reads the persisted requests, which etcd's validator replays, from the members' write-ahead logs.

package robustness

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

// stopAndDumpLogs kills the members once all have applied every acknowledged write. It returns the
// output of `dump_log` for each, and the index up to which all have applied their logs.
func (c *cluster) stopAndDumpLogs() (dumps []string, applied uint64) {
	applied = math.MaxUint64
	for _, m := range c.members {
		// This linearizable read waits for the applied index, which a status may report later than the revision.
		c.testbed.do("ready", fields{"handle": m.Handle})
		applied = min(applied, c.status(m).RaftAppliedIndex)
	}
	for _, m := range c.members {
		c.kill(m)
	}

	for _, m := range c.members {
		copied := c.t.TempDir()
		require.NoError(c.t, os.CopyFS(copied, os.DirFS(filepath.Join(m.Data, "member", "wal"))))
		command := exec.Command(filepath.Join(os.Getenv("KEYSTEAD_BUILT"), "examples", "dump_log"), copied)
		command.Stderr = os.Stderr
		dump, err := command.Output()
		require.NoError(c.t, err, "reading the log of %s", m)
		dumps = append(dumps, string(dump))
	}
	return dumps, applied
}

// mergeLogs returns the records of the entries up to `applied`, each as KIND:PAYLOAD. The logs must
// agree wherever they overlap, and together have no gap.
func mergeLogs(dumps []string, applied uint64) (records []string, err error) {
	entries := map[uint64]string{}
	for member, dump := range dumps {
		for line := range strings.Lines(dump) {
			number, entry, _ := strings.Cut(strings.TrimSpace(line), " ")
			index, err := strconv.ParseUint(number, 10, 64)
			if err != nil {
				return nil, err
			}
			if index > applied {
				break
			}
			if other, found := entries[index]; found && other != entry {
				return nil, fmt.Errorf("entry %d of m%d differs from another member's", index, member)
			}
			entries[index] = entry
		}
	}

	for expected, index := range slices.Sorted(maps.Keys(entries)) {
		if index != uint64(expected) {
			return nil, fmt.Errorf("no member has entry %d", expected)
		}
		// The first field is the term.
		records = append(records, strings.Fields(entries[index])[1:]...)
	}
	return records, nil
}

// admittedRequests decodes the clients' requests, except those that apply refused during a NOSPACE
// alarm. etcd's model has no alarms.
func admittedRequests(records []string) (requests []*pb.InternalRaftRequest, err error) {
	alarmed := map[uint64]bool{}
	for _, record := range records {
		request, err := decodeRecord(record)
		switch {
		case err != nil:
			return nil, err
		case request == nil:
		case request.Alarm != nil && request.Alarm.Alarm == pb.AlarmType_CORRUPT:
			return nil, errors.New("the cluster has raised the alarm CORRUPT")
		case request.Alarm != nil && request.Alarm.Action == pb.AlarmRequest_ACTIVATE:
			alarmed[request.Alarm.MemberID] = true
		case request.Alarm != nil && request.Alarm.Action == pb.AlarmRequest_DEACTIVATE:
			delete(alarmed, request.Alarm.MemberID)
		case request.Alarm == nil && (len(alarmed) == 0 || !needsSpace(request)):
			requests = append(requests, request)
		}
	}
	return requests, nil
}

// decodeRecord returns nil for a record that concerns neither keys nor alarms, and creates or ends no lease.
func decodeRecord(record string) (*pb.InternalRaftRequest, error) {
	kind, encoded, _ := strings.Cut(record, ":")
	payload, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, err
	}

	request := &pb.InternalRaftRequest{}
	switch kind {
	case "PUT":
		request.Put = &pb.PutRequest{}
		return request, request.Put.Unmarshal(payload)
	case "DELETE_RANGE":
		request.DeleteRange = &pb.DeleteRangeRequest{}
		return request, request.DeleteRange.Unmarshal(payload)
	case "TXN":
		request.Txn = &pb.TxnRequest{}
		return request, request.Txn.Unmarshal(payload)
	case "COMPACTION":
		request.Compaction = &pb.CompactionRequest{}
		return request, request.Compaction.Unmarshal(payload)
	case "LEASE_GRANT":
		request.LeaseGrant = &pb.LeaseGrantRequest{}
		return request, request.LeaseGrant.Unmarshal(payload)
	case "LEASE_REVOKE":
		request.LeaseRevoke = &pb.LeaseRevokeRequest{}
		return request, request.LeaseRevoke.Unmarshal(payload)
	case "ALARM":
		request.Alarm = &pb.AlarmRequest{}
		return request, request.Alarm.Unmarshal(payload)
	case "MEMBER_ATTRIBUTES", "CLUSTER_VERSION", "LEASE_CHECKPOINT", "RECORD_AUTHORS":
		return nil, nil
	default:
		return nil, fmt.Errorf("the log has a record of the unexpected kind %s", kind)
	}
}

// needsSpace does not look into nested transactions, which the traffic does not send.
func needsSpace(request *pb.InternalRaftRequest) bool {
	operations := slices.Concat(request.Txn.GetSuccess(), request.Txn.GetFailure())
	isPut := func(operation *pb.RequestOp) bool { return operation.GetRequestPut() != nil }
	return request.Put != nil || request.LeaseGrant != nil || slices.ContainsFunc(operations, isPut)
}

// toModel converts requests with the suite's own parser. That reads only etcd's WAL, so they are
// first written to one in `directory`.
func toModel(requests []*pb.InternalRaftRequest, directory string) ([]model.EtcdRequest, error) {
	var entries []raftpb.Entry
	for at, request := range requests {
		data, err := request.Marshal()
		if err != nil {
			return nil, err
		}
		entries = append(entries, raftpb.Entry{Term: 1, Index: uint64(at + 1), Data: data})
	}

	log, err := wal.Create(zap.NewNop(), datadir.ToWALDir(directory), nil)
	if err != nil {
		return nil, err
	}
	saved := log.Save(raftpb.HardState{Term: 1, Commit: uint64(len(entries))}, entries)
	if err := errors.Join(saved, log.Close()); err != nil {
		return nil, err
	}
	return report.PersistedRequestsDirs(zap.NewNop(), []string{directory})
}
