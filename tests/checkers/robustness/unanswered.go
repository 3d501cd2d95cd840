// Decides from the log what became of each write that failed or got no response.
//
// Such a write may take effect at any later time, or never, so each one doubles the states that
// Porcupine searches. The suite resolves only puts of unique values, and its search does not end
// after a few dozen failed deletions, revocations or compactions.
//
// Every decision here picks one of the outcomes that the model allows for a failed write, and no
// acknowledged operation changes. A wrong decision can fail a correct history, but cannot pass an
// incorrect one.

package robustness

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// An effect is a request in the log that changed the state.
type effect struct {
	request  model.EtcdRequest
	response model.MaybeEtcdResponse
	// write is nil if no client's operation explains the effect.
	write *porcupine.Operation
}

// resolveUnanswered returns a history in which each failed write is either marked as persisted or
// left out, and the log without the requests that were left out.
func resolveUnanswered(recorded []report.ClientReport, log []model.EtcdRequest) ([]report.ClientReport, []model.EtcdRequest) {
	history := slices.Clone(recorded)
	for client := range history {
		history[client].KeyValue = slices.Clone(history[client].KeyValue)
	}
	acknowledged, failed := writesByRequest(history)

	var effects []effect
	var kept []model.EtcdRequest
	state, _ := model.NewReplay(nil).StateForRevision(1)
	for _, request := range log {
		key := keyOf(request)
		next, response := step(state, request)
		changes := !reflect.DeepEqual(state, next)
		if changes {
			effects = append(effects, effect{request, response, findResponse(acknowledged[key], response)})
		}
		if changes || len(failed[key]) == 0 {
			kept = append(kept, request)
		}
		state = next
	}

	markPersisted(effects, failed)
	limitReturnTimes(effects)
	for client := range history {
		history[client].KeyValue = slices.DeleteFunc(history[client].KeyValue, isFailedWrite)
	}
	return history, kept
}

// writesByRequest groups the writes by keyOf. Each group is in the order of the calls.
func writesByRequest(history []report.ClientReport) (acknowledged, failed map[string][]*porcupine.Operation) {
	var all []*porcupine.Operation
	for _, client := range history {
		for at := range client.KeyValue {
			all = append(all, &client.KeyValue[at])
		}
	}
	slices.SortFunc(all, func(a, b *porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })

	acknowledged, failed = map[string][]*porcupine.Operation{}, map[string][]*porcupine.Operation{}
	for _, operation := range all {
		request := operation.Input.(model.EtcdRequest)
		if key := keyOf(request); isFailedWrite(*operation) {
			failed[key] = append(failed[key], operation)
		} else if !request.IsRead() {
			acknowledged[key] = append(acknowledged[key], operation)
		}
	}
	return acknowledged, failed
}

// step is the model's, except that it refuses to compact a future revision, as servers do.
func step(state model.EtcdState, request model.EtcdRequest) (model.EtcdState, model.MaybeEtcdResponse) {
	if request.Type == model.Compact && request.Compact.Revision > state.Revision {
		return state, model.MaybeEtcdResponse{Error: model.ErrEtcdFutureRev.Error()}
	}
	return state.Step(request)
}

func findResponse(writes []*porcupine.Operation, response model.MaybeEtcdResponse) *porcupine.Operation {
	for _, write := range writes {
		if model.Match(responseOf(*write), response) {
			return write
		}
	}
	return nil
}

// markPersisted assigns each effect that was not acknowledged to a failed write. Among equal
// requests it takes the earliest call, which fits whenever a later one does.
//
// A failed lease grant matches nothing, because its id is unknown. No client can use that lease.
func markPersisted(effects []effect, failed map[string][]*porcupine.Operation) {
	for at := range effects {
		effect := &effects[at]
		key := keyOf(effect.request)
		if effect.write != nil || len(failed[key]) == 0 {
			continue
		}
		effect.write, failed[key] = failed[key][0], failed[key][1:]
		// The model gives a compaction the revision -1, and takes 0 for an unknown one.
		effect.write.Output = model.MaybeEtcdResponse{Persisted: true, PersistedRevision: max(effect.response.Revision, 0)}
	}
}

// limitReturnTimes ends each persisted write at the first response to a write that follows it in the log.
func limitReturnTimes(effects []effect) {
	var limit int64
	for _, effect := range effects {
		if effect.write != nil {
			limit = max(limit, effect.write.Return)
		}
	}
	for _, effect := range slices.Backward(effects) {
		switch {
		case effect.write == nil:
		case responseOf(*effect.write).Persisted:
			effect.write.Return = limit
		default:
			limit = min(limit, effect.write.Return)
		}
	}
}

func isFailedWrite(operation porcupine.Operation) bool {
	request := operation.Input.(model.EtcdRequest)
	return responseOf(operation).Error != "" && !request.IsRead()
}

func responseOf(operation porcupine.Operation) model.MaybeEtcdResponse {
	return operation.Output.(model.MaybeEtcdResponse)
}

// keyOf compares requests as the validator does.
func keyOf(request model.EtcdRequest) string {
	key, err := json.Marshal(request)
	if err != nil {
		panic(err)
	}
	return string(key)
}
