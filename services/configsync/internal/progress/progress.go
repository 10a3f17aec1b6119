package progress

import (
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

// Results of answers that were taken.
const (
	Unchanged = "unchanged"
	Delta     = "delta"
	Full      = "full"
)

// State is how the copy of one table goes.
type State struct {
	// InSync: the last answer was taken, or there was nothing to take.
	InSync                   bool
	LastSuccess, LastFailure time.Time
	LastError                error // nil: none since the last success
	// Refused counts what was not taken, by reason; Rounds all answers, by result.
	Refused, Rounds map[string]int64
}

// Table is the progress of one table. The zero value is ready; it is safe for concurrent use.
type Table struct {
	mu sync.Mutex // guards st
	st State
}

// Succeeded notes an answer that was taken; true: it ends a failure.
func (t *Table) Succeeded(result string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	failed := t.st.LastError != nil
	t.st.InSync, t.st.LastError, t.st.LastSuccess = true, nil, time.Now()
	count(&t.st.Rounds, result)
	return failed
}

// Failed notes an answer that was not taken, or did not come; true: the last one was, or failed for another reason.
func (t *Table) Failed(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	news := t.st.LastError == nil || reason(t.st.LastError) != reason(err)
	t.st.InSync, t.st.LastError, t.st.LastFailure = false, err, time.Now()
	count(&t.st.Rounds, "failed")
	count(&t.st.Refused, reason(err))
	return news
}

// Detached notes that the master is not followed any more: its answers say nothing of the next one's table.
func (t *Table) Detached() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.st.InSync = false
}

// Waiting notes an answer that has come, and cannot be taken yet. An earlier failure is over.
func (t *Table) Waiting() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.st.InSync, t.st.LastError = false, nil
}

// Refused notes a part of an answer that was not taken.
func (t *Table) Refused(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	count(&t.st.Refused, reason)
}

// State returns how it goes.
func (t *Table) State() State {
	t.mu.Lock()
	defer t.mu.Unlock()
	st := t.st
	st.Refused, st.Rounds = maps.Clone(st.Refused), maps.Clone(st.Rounds)
	return st
}

func count(m *map[string]int64, key string) {
	if *m == nil {
		*m = map[string]int64{}
	}
	(*m)[key]++
}

func reason(err error) string {
	if r := errdefs.ReasonOf(err); r != "" {
		return r
	}
	return "UNKNOWN"
}

// Count registers a counter of what of returns for each table, by label; it is read when somebody collects.
func Count(meter metric.Meter, log *slog.Logger, name, text, label string, of func(entry.Kind) map[string]int64) {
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
