package robustness

import (
	"context"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// A script builds the history of one client of one key. Each method returns the request, for the log.
type script struct {
	history *model.AppendableHistory
	now     time.Duration
}

func newScript() *script {
	return &script{history: model.NewAppendableHistory(identity.NewIDProvider())}
}

func (s *script) tick() time.Duration {
	s.now++
	return s.now
}

func (s *script) last() model.EtcdRequest {
	return s.history.Operations()[s.history.Len()-1].Input.(model.EtcdRequest)
}

func (s *script) put(value string, revision int64) model.EtcdRequest {
	response := &clientv3.PutResponse{Header: &pb.ResponseHeader{Revision: revision}}
	s.history.AppendPut("k", value, s.tick(), s.tick(), response, nil)
	return s.last()
}

func (s *script) failedDeletion() model.EtcdRequest {
	s.history.AppendDelete("k", s.tick(), s.tick(), nil, context.DeadlineExceeded)
	return s.last()
}

func (s *script) resolve(log ...model.EtcdRequest) ([]porcupine.Operation, []model.EtcdRequest) {
	history, log := resolveUnanswered([]report.ClientReport{{KeyValue: s.history.Operations()}}, log)
	return history[0].KeyValue, log
}

func TestOnlyTheFailedWritesThatTookEffectRemain(t *testing.T) {
	s := newScript()
	first, deletion := s.put("1", 2), s.failedDeletion()
	s.failedDeletion()
	s.failedDeletion()
	last := s.put("2", 4)

	history, log := s.resolve(first, deletion, deletion, last)
	require.Equal(t, []model.EtcdRequest{first, deletion, last}, log)
	require.Len(t, history, 3)
	require.Equal(t, model.MaybeEtcdResponse{Persisted: true, PersistedRevision: 3}, history[1].Output)
	require.Equal(t, history[2].Return, history[1].Return)
	require.True(t, porcupine.CheckOperations(model.NonDeterministicModel, history))
}

func TestAWriteThatTookEffectTwiceIsNotLinearizable(t *testing.T) {
	s := newScript()
	first, deletion, second, last := s.put("1", 2), s.failedDeletion(), s.put("2", 4), s.put("3", 6)

	history, _ := s.resolve(first, deletion, second, deletion, last)
	require.False(t, porcupine.CheckOperations(model.NonDeterministicModel, history))
}

func TestAnAcknowledgedWriteThatWasLostIsNotLinearizable(t *testing.T) {
	s := newScript()
	first, _, last := s.put("1", 2), s.put("2", 3), s.put("3", 3)

	history, _ := s.resolve(first, last)
	require.False(t, porcupine.CheckOperations(model.NonDeterministicModel, history))
}
