// Package robustness runs etcd's robustness suite against Keystead. README.md describes it.
package robustness

import (
	"context"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
)

const (
	trafficLimit = 5 * time.Minute
	searchLimit  = 5 * time.Minute
)

var (
	seed           = flag.Uint64("seed", 0, "chooses the workload, and the victims and durations of the faults")
	chosenNames    = flag.String("scenarios", "", "the names of the scenarios to run, separated by spaces; by default all")
	chosenWorkload = flag.String("workload", "", "overrides the seed's choice of the workload")
	results        = flag.String("results", os.TempDir(), "the directory in which a failed run keeps its files")
)

func TestScenarios(t *testing.T) {
	chosen := scenarios
	if names := strings.Fields(*chosenNames); len(names) > 0 {
		chosen = nil
		for _, name := range names {
			chosen = append(chosen, named(t, scenarios, name, func(s scenario) string { return s.name }))
		}
	}
	for _, s := range chosen {
		t.Run(s.name, func(t *testing.T) { run(t, s) })
	}
}

func named[T any](t *testing.T, all []T, name string, nameOf func(T) string) T {
	var names []string
	for _, one := range all {
		names = append(names, nameOf(one))
	}
	require.Contains(t, names, name)
	return all[slices.Index(names, name)]
}

func run(t *testing.T, s scenario) {
	// Each scenario has its own stream, so that it makes the same choices when it is replayed alone.
	stream := fnv.New64()
	stream.Write([]byte(s.name))
	c := startCluster(t, s, rand.New(rand.NewPCG(*seed, stream.Sum64())))
	load := pick(c, s.workloads...)
	if *chosenWorkload != "" {
		load = named(t, allWorkloads, *chosenWorkload, func(w workload) string { return w.name })
	}

	// The suite's report gets no members, because it would move their data directories.
	logger := zaptest.NewLogger(t)
	evidence := evidence{TestReport: report.TestReport{Logger: logger, Cluster: &e2e.EtcdProcessCluster{}}}
	defer func() {
		if t.Failed() || !evidence.isComplete {
			evidence.keep(c, filepath.Join(*results, fmt.Sprintf("%s-%d", s.name, *seed)))
		}
	}()

	began := time.Now()
	evidence.Client = record(c, logger, load, s.faults)

	var applied uint64
	evidence.logs, applied = c.stopAndDumpLogs()
	records, err := mergeLogs(evidence.logs, applied)
	require.NoError(t, err)
	requests, err := admittedRequests(records)
	require.NoError(t, err)
	persisted, err := toModel(requests, t.TempDir())
	require.NoError(t, err)

	history, persisted := resolveUnanswered(evidence.Client, persisted)
	config := validate.Config{ExpectRevisionUnique: load.traffic.ExpectUniqueRevision()}
	evidence.Visualize = validate.ValidateAndReturnVisualize(t, logger, config, history, persisted, searchLimit)
	evidence.isComplete = true
	fmt.Printf("%-15s %-16s %3.0f s  %s\n", s.name, load.name, time.Since(began).Seconds(), summary(evidence.Client, history))
}

// record injects the faults under the suite's traffic and watches, and returns what its clients saw.
func record(c *cluster, logger *zap.Logger, load workload, faults []fault) []report.ClientReport {
	c.awaitHealth()
	// The suite's minimal rate would fail a run on a busy machine. The run waits for a number of
	// writes around each fault instead.
	load.profile.MinimalQPS = 0

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(c.t.Context(), trafficLimit)
	defer cancel()

	var operations, watches []report.ClientReport
	members, ids, base := c.forSuite(), identity.NewIDProvider(), time.Now()
	injected, last := make(chan report.FailpointInjection, 1), make(chan int64, 1)
	running.Go(func() {
		defer close(last)
		operations = traffic.SimulateTraffic(ctx, c.t, logger, members, load.profile, load.traffic, injected, base, ids)
		last <- lastRevision(operations)
	})
	running.Go(func() {
		watches = client.CollectClusterWatchEvents(ctx, c.t, members, last, client.WatchConfig{}, base, ids)
	})

	c.awaitWrites(c.members[0], someWrites)
	injection := report.FailpointInjection{Start: time.Since(base)}
	for _, inject := range faults {
		inject(c)
		c.awaitHealth()
		for _, m := range c.members {
			c.awaitWrites(m, someWrites)
		}
	}
	injection.End = time.Since(base)

	injected <- injection
	running.Wait()
	require.NotEmpty(c.t, operations, "the traffic has failed")
	return append(operations, watches...)
}

func lastRevision(history []report.ClientReport) (revision int64) {
	for _, client := range history {
		for _, operation := range client.KeyValue {
			revision = max(revision, responseOf(operation).Revision)
		}
	}
	return revision
}

func summary(recorded, resolved []report.ClientReport) string {
	var acknowledged, failed, persisted, events int
	for at, client := range recorded {
		events += client.WatchEventCount()
		for _, operation := range client.KeyValue {
			if isFailedWrite(operation) {
				failed++
			} else if responseOf(operation).Error == "" {
				acknowledged++
			}
		}
		for _, operation := range resolved[at].KeyValue {
			if responseOf(operation).Persisted {
				persisted++
			}
		}
	}
	return fmt.Sprintf("%5d responses, %5d events, %3d failed writes of which %d took effect", acknowledged, events, failed, persisted)
}

// evidence is what a failed run keeps.
type evidence struct {
	report.TestReport
	// logs has the entries of each member, once the members have stopped.
	logs []string
	// isComplete is false during a panic, when the test has not been marked as failed yet.
	isComplete bool
}

func (e *evidence) keep(c *cluster, directory string) {
	require.NoError(c.t, os.RemoveAll(directory))
	require.NoError(c.t, os.MkdirAll(directory, 0o755))
	write := func(name, content string) {
		assert.NoError(c.t, os.WriteFile(filepath.Join(directory, name), []byte(content), 0o644))
	}
	for _, m := range c.members {
		write(m.Name+".log", c.output(m))
	}
	for at, entries := range e.logs {
		write(c.members[at].Name+".entries", entries)
	}

	c.t.Setenv("RESULTS_DIR", directory)
	e.Report(c.t, true)
	c.t.Logf("the files of this run are in %s", directory)
}
