package store_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/services/storage/internal/rpc"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// everyPutLate gives each put a late trace.
type everyPutLate struct{ trace.Tracer }

func (everyPutLate) AllowLate(time.Duration, bool) bool { return true }

// pipelinedPuts is a stream whose client does not wait for answers.
type pipelinedPuts struct {
	grpc.ServerStream
	t        *testing.T
	requests chan *storagev1.PutStreamRequest
	sent     uint64
}

func (s *pipelinedPuts) Context() context.Context                { return s.t.Context() }
func (s *pipelinedPuts) Send(*storagev1.PutStreamResponse) error { return nil }

func (s *pipelinedPuts) Recv() (*storagev1.PutStreamRequest, error) {
	if req, ok := <-s.requests; ok {
		return req, nil
	}
	return nil, io.EOF
}

// putAndWait sends a request, and lets the bubble's time pass.
func (s *pipelinedPuts) putAndWait(pause time.Duration) {
	s.sent++
	s.requests <- &storagev1.PutStreamRequest{
		Sequence: s.sent, Messages: []*storagev1.Message{{Topic: "T", Body: []byte("x")}},
	}
	<-time.After(pause)
}

func TestTheLateTracesOfPipelinedPutsShowTheWaitsThatTheyHaveShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		var recorder spantest.Recorder
		slavesAt := func(int64) (confirmed, behind []string) { return nil, []string{"2"} }
		r := newRig(t, store.Options{SyncFlush: true, SyncMaster: true, SlavesAt: slavesAt}, newSlaves(1))
		defer r.log.Close(true)
		server := rpc.NewMessageServer(r.Store, nil, 1<<20)
		server.Tracer = everyPutLate{recorder.Provider("master").Tracer("test")}
		stream := &pipelinedPuts{t: t, requests: make(chan *storagev1.PutStreamRequest)}
		defer synctest.Wait()
		defer close(stream.requests)
		go server.PutStream(stream)
		flushAndConfirm := func(slavesTake time.Duration) {
			_, err := r.log.FlushNow(t.Context())
			testkit.Must(t, err)
			<-time.After(slavesTake)
			r.slaves.marks[1].Advance(r.log.End())
			synctest.Wait()
		}
		for range 3 {
			stream.putAndWait(100 * ms)
		}
		flushAndConfirm(400 * ms)
		stream.putAndWait(5 * ms) // It shares no wait with the others.
		flushAndConfirm(7 * ms)

		flushes, waits := recorder.Spans().Named("wait for flush"), recorder.Spans().Named("wait for slaves")
		if len(flushes) != 4 || len(waits) != 4 {
			t.Fatalf("not every put has both waits:\n%s", recorder.Spans().Tree(spantest.Span.Details))
		}
		for i, want := range []struct {
			flush, slaves time.Duration
			awaited       string
		}{{300 * ms, 400 * ms, "[2]"}, {200 * ms, 400 * ms, "[2]"}, {100 * ms, 400 * ms, "[2]"}, {5 * ms, 7 * ms, "[]"}} {
			flush, slaves, awaited := flushes[i].Duration(), waits[i].Duration(), waits[i].Attributes["tandem.slaves.awaited"]
			if flush != want.flush || slaves != want.slaves || awaited != want.awaited {
				t.Errorf("put %d has waited %v for the flush, and %v for the slaves %s; want %v", i, flush, slaves, awaited, want)
			}
		}
	})
}
