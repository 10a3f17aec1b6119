package app

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
)

// startedPut is a put whose first try a test starts together with others.
type startedPut struct {
	produce.Try
	tried   chan struct{}
	outcome func() (client.Status, error)
}

func (r *appenderRig) prepare(p produce.Put, limit time.Duration) *startedPut {
	ctx, cancel := context.WithTimeout(r.t.Context(), limit)
	r.t.Cleanup(cancel)
	s := &startedPut{tried: make(chan struct{})}
	r.PrepareFirstTry(ctx, &p, &s.Try)
	s.CallerData = s
	s.outcome = func() (client.Status, error) {
		<-s.tried
		if results, confirmed := r.EndFirstTry(&p, &s.Try); confirmed {
			return results[0].GetStatus(), nil
		}
		results, err := r.Append(ctx, &p)
		if err != nil {
			return 0, err
		}
		return results[0].GetStatus(), nil
	}
	return s
}

// Tried implements produce.TryListener.
func (*appenderRig) Tried(tries []*produce.Try) {
	for _, try := range tries {
		s, _ := try.CallerData.(*startedPut)
		close(s.tried)
	}
}

func TestTheSendsOfAGroupKeepTheirResultsAndDeadlines(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		n := alone(t, func(c *Config) { c.FlushDiskType, c.SyncFlushTimeout = syncFlush, 2*testkit.Patience })
		disk := n.inMemory()
		r := start(n)
		r.mustAppend(putOf("before"))
		hang := testkit.HangOn(t, disk, func(op memfs.Op) bool {
			return op.Kind == memfs.KindSync && strings.Contains(op.Name, "commitlog")
		})
		beyond, noWait := putOf("refused"), putOf("unflushed")
		beyond.QueueID, noWait.Messages[0].Properties = 1000, []byte("WAIT\x01false\x02")
		var patient *startedPut
		// On a busy machine, the storage's answer may miss the short deadline.
		testkit.Eventually(t, "the storage's answer to the send with little time", func() bool {
			patient = r.prepare(putOf("patient"), 2*testkit.Patience)
			refused, unflushed := r.prepare(beyond, testkit.Patience), r.prepare(noWait, testkit.Patience)
			hurried := r.prepare(putOf("hurried"), 400*time.Millisecond)
			r.StartFirstTries(0, r, []*produce.Try{&patient.Try, &refused.Try, &hurried.Try, &unflushed.Try})
			if _, err := refused.outcome(); errdefs.ClassOf(err) != errdefs.InvalidArgument {
				t.Errorf("the send to a wrong queue: %v", err)
			}
			if status, err := unflushed.outcome(); status != client.StatusOK {
				t.Errorf("the send that waits for nothing: %v, %v", status, err)
			}
			status, _ := hurried.outcome()
			return status == client.StatusFlushDiskTimeout
		})
		hang.End()
		if status, err := patient.outcome(); status != client.StatusOK {
			t.Errorf("the send with much time: %v, %v", status, err)
		}
	})
}

func TestASendThatIsTooLargeForTheStreamIsNotStored(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.MaxMessageSize = 1 << 10 }).start().awaitWritable()
	r := appenderTo(t, n)
	_, err := r.Append(t.Context(), new(putOf(strings.Repeat("x", n.cfg.maxReply()+2*requestRoom))))
	if errdefs.ReasonOf(err) != grpcx.ReasonMessageTooLarge || n.end64() != 0 {
		t.Errorf("%v, and the log has %d bytes", err, n.end64())
	}
	r.mustAppend(putOf("small"))
}
