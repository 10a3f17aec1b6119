//go:build unix

package replica

import (
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

type indexedCounter struct {
	*counter
	tokens []int64
}

func (c *indexedCounter) SetIndex(index int64, offset int) {
	c.tokens = append(c.tokens, index<<16+int64(offset))
}

func TestEachCommandHasAGrowingIndexThatAllReplicasShare(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	var tokens [2][]int64
	for i := range tokens {
		var machine *indexedCounter
		r := start(t, client, Options{}, func(r *testReplica) {
			machine = &indexedCounter{counter: r.counter}
			r.machine = machine
		})
		if i == 0 {
			r.burst(300, time.Hour)
		}
		testkit.Must(t, r.Read(t.Context(), ledger.Linearizable, func() { tokens[i] = machine.tokens }))
	}
	if !slices.Equal(tokens[0], tokens[1]) || !slices.IsSorted(tokens[0]) || len(slices.Compact(tokens[1])) != 300 ||
		tokens[0][299]>>16 != bounds(t, client).GetCommittedIndex() {
		t.Errorf("%x", tokens)
	}
}

type freezingCounter struct {
	*counter
	beforeWrite func()
}

func (c freezingCounter) Freeze() func(io.Writer) error {
	frozen := *c.counter
	return func(w io.Writer) error {
		c.beforeWrite()
		return frozen.Snapshot(w)
	}
}

func TestCommandsGoOnWhileAFrozenStateIsWritten(t *testing.T) {
	t.Parallel()
	client, entered, release := ledgertest.Start(t), make(chan struct{}), make(chan struct{})
	r := start(t, client, Options{Purge: true}, func(r *testReplica) {
		r.machine = freezingCounter{r.counter, sync.OnceFunc(func() {
			close(entered)
			<-release
		})}
	})
	r.add(2)
	ended := make(chan error)
	go func() { ended <- r.Snapshot(t.Context()) }()
	<-entered
	r.add(3)
	appendRaw(t, client, markChannel, mark{token: newToken(), previous: unconditional}.encode()) // It is skipped.
	r.add(1)
	r.state(6)
	close(release)
	testkit.Must(t, <-ended)
	if state := start(t, client, Options{}).state(6); state.restores != 1 || state.applies != 4 {
		t.Errorf("%+v", state)
	}
}
