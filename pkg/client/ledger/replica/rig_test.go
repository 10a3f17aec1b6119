//go:build unix

package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// counter counts its commands, and returns each one's number.
type counter struct {
	count             int64
	padding           int64 // Its snapshots have this many further bytes.
	applies, restores int
	beforeApply       func(command []byte)
	beforeRestore     func() error
	// A release skips the command "new" or stops at it if one of these is set.
	skipsNew, stopsAtNew bool
	format               byte // It writes snapshots of this format, and reads no later one.
}

func (c *counter) Apply(command []byte) []byte {
	if c.beforeApply != nil {
		c.beforeApply(command)
	}
	switch isNew := string(command) == "new"; {
	case isNew && c.skipsNew:
		return nil
	case isNew && c.stopsAtNew:
		return TooOld()
	}
	c.count++
	c.applies++
	return strconv.AppendInt(nil, c.count, 10)
}

// Snapshot drops the writer's errors, as a careless application would.
func (c *counter) Snapshot(w io.Writer) error {
	binary.Write(w, binary.BigEndian, c.count|int64(c.format)<<56)
	w.Write(make([]byte, c.padding))
	return nil
}

func (c *counter) Restore(r io.Reader) error {
	c.restores++
	if c.beforeRestore != nil {
		if err := c.beforeRestore(); err != nil {
			return err
		}
	}
	err := binary.Read(r, binary.BigEndian, &c.count)
	if byte(c.count>>56) > c.format {
		return errors.New("the format is unknown") // The count stays wrong, as in any half-restored state.
	}
	c.count &= 1<<56 - 1
	return err
}

type testReplica struct {
	*Replica
	t       *testing.T
	counter *counter
	log     *servicetest.Record
	cancel  context.CancelFunc
	ended   func() error // It waits for the end of Run.
}

// start runs a replica until the test ends. The changes are made before Run.
func start(t *testing.T, client *ledger.Client, o Options, changes ...func(*testReplica)) *testReplica {
	t.Helper()
	r := &testReplica{t: t, counter: &counter{}, log: &servicetest.Record{}}
	o.Dir, o.Logger = cmp.Or(o.Dir, t.TempDir()), slog.New(slog.NewTextHandler(r.log, nil))
	var err error
	r.Replica, err = New(client, r.counter, o)
	testkit.Must(t, err)
	r.agreement.patience = 0
	for _, change := range changes {
		change(r)
	}
	// The limit is for all the waits of a test, which can submit hundreds of commands in turn.
	ctx, cancel := context.WithTimeout(t.Context(), 10*testkit.Patience)
	r.cancel, r.ended = cancel, sync.OnceValue(func() error { return r.Run(ctx) })
	go r.ended()
	t.Cleanup(func() {
		if err := r.stop(); t.Failed() {
			t.Logf("a replica ended with %v:\n%s", err, r.log)
		}
	})
	return r
}

func (r *testReplica) stop() error {
	r.cancel()
	return r.ended()
}

func (r *testReplica) newID() string {
	r.t.Helper()
	id, err := r.NewID(r.t.Context())
	testkit.Must(r.t, err)
	return id
}

func (r *testReplica) add(n int) {
	r.t.Helper()
	for range n {
		_, err := r.Submit(r.t.Context(), "", nil)
		testkit.Must(r.t, err)
	}
}

// state reads the machine linearizably, and checks its count.
func (r *testReplica) state(count int64) (state counter) {
	r.t.Helper()
	testkit.Must(r.t, r.Read(r.t.Context(), ledger.Linearizable, func() { state = *r.counter }))
	if state.count != count {
		r.t.Fatalf("the count is %d, want %d", state.count, count)
	}
	return state
}

// channels counts the log's entries by their channels.
func channels(t *testing.T, client *ledger.Client) map[int32]int {
	t.Helper()
	counts, b := map[int32]int{}, bounds(t, client)
	for index := b.GetFirstIndex(); index <= b.GetCommittedIndex(); index++ {
		entry, err := client.Get(t.Context(), index, ledger.Linearizable)
		testkit.Must(t, err)
		counts[entry.GetChannel()]++
	}
	return counts
}

func (r *testReplica) awaitLog(text string) {
	r.t.Helper()
	testkit.Eventually(r.t, text+" in the log", func() bool { return strings.Contains(r.log.String(), text) })
}

func bounds(t *testing.T, client *ledger.Client) *ledger.Bounds {
	t.Helper()
	b, err := client.Bounds(t.Context(), ledger.Linearizable)
	testkit.Must(t, err)
	return b
}

func appendRaw(t *testing.T, client *ledger.Client, channel int32, body []byte) int64 {
	t.Helper()
	stored, err := client.Appender(ledger.AppenderOptions{Channel: channel}).Append(t.Context(), body)
	testkit.Must(t, err)
	return stored.GetIndex()
}
