//go:build unix

package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"strconv"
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
	restoreErr        error
}

func (c *counter) Apply(command []byte) []byte {
	if c.beforeApply != nil {
		c.beforeApply(command)
	}
	c.count++
	c.applies++
	return strconv.AppendInt(nil, c.count, 10)
}

// Snapshot drops the writer's errors, as a careless application would.
func (c *counter) Snapshot(w io.Writer) error {
	binary.Write(w, binary.BigEndian, c.count)
	w.Write(make([]byte, c.padding))
	return nil
}

func (c *counter) Restore(r io.Reader) error {
	c.restores++
	return cmp.Or(c.restoreErr, binary.Read(r, binary.BigEndian, &c.count))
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
