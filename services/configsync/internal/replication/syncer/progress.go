package syncer

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// These are the results of the master's answers that were applied.
const (
	ResultUnchanged = "unchanged"
	ResultDelta     = "delta"
	ResultFull      = "full"
)

// TableStatus is the replication status of one table at a slave.
type TableStatus struct {
	// InSync says that the master's last answer was applied, or had no change.
	InSync                   bool
	LastSuccess, LastFailure time.Time
	LastError                error // nil if nothing has failed since the last success
	// RefusedByReason counts the refused answers by reason, and RoundsByResult counts all answers by result.
	RefusedByReason, RoundsByResult map[string]int64
}

// StatusTracker is the progress of one table. The zero value is ready; it is safe for concurrent use.
type StatusTracker struct {
	mu     sync.Mutex // guards progress
	status TableStatus
}

// RecordSuccess records an answer that was applied, and reports whether it ends a failure.
func (t *StatusTracker) RecordSuccess(result string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	failed := t.status.LastError != nil
	t.status.InSync, t.status.LastError, t.status.LastSuccess = true, nil, time.Now()
	increment(&t.status.RoundsByResult, result)
	return failed
}

// RecordFailure records a refused or missing answer, and reports whether the failure or its reason is new.
func (t *StatusTracker) RecordFailure(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	news := t.status.LastError == nil || reasonLabel(t.status.LastError) != reasonLabel(err)
	t.status.InSync, t.status.LastError, t.status.LastFailure = false, err, time.Now()
	increment(&t.status.RoundsByResult, "failed")
	increment(&t.status.RefusedByReason, reasonLabel(err))
	return news
}

// RecordMasterLost records that the master is not followed any more: its answers say nothing of the next one's table.
func (t *StatusTracker) RecordMasterLost() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.InSync = false
}

// RecordWaitForStorage records an answer that has come, and cannot be taken yet. An earlier failure is over.
func (t *StatusTracker) RecordWaitForStorage() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.InSync, t.status.LastError = false, nil
}

// RecordRefusal records a part of an answer that was not taken.
func (t *StatusTracker) RecordRefusal(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	increment(&t.status.RefusedByReason, reason)
}

// State returns a copy of the progress.
func (t *StatusTracker) State() TableStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	st := t.status
	st.RefusedByReason, st.RoundsByResult = maps.Clone(st.RefusedByReason), maps.Clone(st.RoundsByResult)
	return st
}

func increment(m *map[string]int64, key string) {
	if *m == nil {
		*m = map[string]int64{}
	}
	(*m)[key]++
}

func reasonLabel(err error) string { return cmp.Or(errdefs.ReasonOf(err), "UNKNOWN") }

// RegisterTableCounter registers a counter by table and label. The function `of` supplies its values.
func RegisterTableCounter(
	meter metric.Meter, log *slog.Logger, name, text, label string, of func(entry.Kind) map[string]int64,
) {
	set := instrument.New(meter)
	set.Totals(name, "{answer}", text, func(observe instrument.Observe) {
		for _, k := range entry.Kinds() {
			for value, n := range of(k) {
				observe(n, attribute.String("kind", k.String()), attribute.String(label, value))
			}
		}
	})
	set.LogErr(log)
}

// tableState is the state of the replication of one table.
type tableState struct {
	StatusTracker
	mergeMu sync.Mutex // held while an answer is merged

	mu sync.Mutex // guards the following
	// The local offsets had this version and sum when they last differed from the master's, whose full table was then
	// merged.
	versionAtMismatch  entry.Version
	checksumAtMismatch uint64
}

// mismatchMerged reports whether the master's offsets have been merged because the local offsets with this version and
// sum differed from them.
func (k *tableState) mismatchMerged(v entry.Version, sum uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.versionAtMismatch == v && k.checksumAtMismatch == sum
}

// recordMismatchMerged records such a merge.
func (k *tableState) recordMismatchMerged(v entry.Version, sum uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.versionAtMismatch, k.checksumAtMismatch = v, sum
}

// State returns the replication status of one table.
func (s *Syncer) State(k entry.Kind) TableStatus { return s.tableStates[k].State() }

// registerMetrics registers the metrics of the tables' progress.
func (s *Syncer) registerMetrics(meter metric.Meter) {
	if meter == nil {
		return
	}
	RegisterTableCounter(meter, s.opts.Log, "tandem.configsync.sync.rounds",
		"Answers of the master by result.", "result",
		func(k entry.Kind) map[string]int64 { return s.State(k).RoundsByResult })
	RegisterTableCounter(meter, s.opts.Log, "tandem.configsync.sync.refused",
		"Answers that were not taken, by reason.", "reason",
		func(k entry.Kind) map[string]int64 { return s.State(k).RefusedByReason })
	_, err := meter.Float64ObservableGauge("tandem.configsync.sync.age", metric.WithUnit("s"),
		metric.WithDescription("Time since the last answer that was taken."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			for _, k := range entry.Kinds() {
				if st := s.State(k); !st.LastSuccess.IsZero() {
					o.Observe(time.Since(st.LastSuccess).Seconds(), metric.WithAttributes(attribute.String("kind", k.String())))
				}
			}
			return nil
		}))
	if err != nil {
		s.opts.Log.Error("metric not registered", slog.Any("error", err))
	}
}
