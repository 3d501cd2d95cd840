package robustness

import (
	"encoding/base64"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestLogsAreMergedUpToTheAppliedEntry(t *testing.T) {
	records, err := mergeLogs([]string{"0 0\n1 1 A: B:\n", "1 1 A: B:\n2 1 C:\n3 1 D:\n", "3 2 E:\n"}, 2)
	require.NoError(t, err)
	require.Equal(t, []string{"A:", "B:", "C:"}, records)
}

func TestLogsThatDifferOrHaveAGapAreRejected(t *testing.T) {
	_, err := mergeLogs([]string{"0 0\n1 1 A:\n", "1 1 B:\n"}, 1)
	require.ErrorContains(t, err, "entry 1 of m1 differs")
	_, err = mergeLogs([]string{"0 0\n", "2 1 A:\n"}, 2)
	require.ErrorContains(t, err, "no member has entry 1")
}

func TestAnAlarmRefusesPutsButNotDeletions(t *testing.T) {
	record := func(kind string, request interface{ Marshal() ([]byte, error) }) string {
		payload, err := request.Marshal()
		require.NoError(t, err)
		return kind + ":" + base64.StdEncoding.EncodeToString(payload)
	}
	alarm := func(action pb.AlarmRequest_AlarmAction, member uint64) string {
		return record("ALARM", &pb.AlarmRequest{Action: action, MemberID: member, Alarm: pb.AlarmType_NOSPACE})
	}
	put, deletion := &pb.PutRequest{Key: []byte("k")}, &pb.DeleteRangeRequest{Key: []byte("k")}
	txn := &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}}

	requests, err := admittedRequests([]string{
		alarm(pb.AlarmRequest_ACTIVATE, 1),
		record("PUT", put),
		record("DELETE_RANGE", deletion),
		alarm(pb.AlarmRequest_DEACTIVATE, 2),
		record("TXN", txn),
		alarm(pb.AlarmRequest_DEACTIVATE, 1),
		record("PUT", put),
	})
	require.NoError(t, err)
	require.Equal(t, []*pb.InternalRaftRequest{{DeleteRange: deletion}, {Put: put}}, requests)
}
