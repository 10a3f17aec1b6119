package lane

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestRecordsArriveAtTheirPlaces(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		r.awaitReadLane()
		const added, perBuffer = 9, 32
		for _, size := range []int32{1, 200, 3000} {
			var buffers [][]byte
			got := r.get(maxRecords-1, size, &Placement{
				Added: added, Fits: func(count, _ int) bool { return count <= perBuffer },
				Buffer: func(size int) []byte {
					buffers = append(buffers, bytes.Repeat([]byte{0xEE}, size))
					return buffers[len(buffers)-1]
				},
			})
			if len(buffers) != maxRecords/perBuffer {
				t.Fatalf("records of %d bytes are in %d buffers", size, len(buffers))
			}
			for i, raw := range got.GetRecords() {
				room := buffers[i/perBuffer][i%perBuffer*(len(raw)+added):][:len(raw)+added]
				if &room[0] != &raw[0] || !bytes.Equal(room[len(raw):], make([]byte, added)) {
					t.Fatalf("record %d lies elsewhere, or its gap has the bytes %x", i, room[len(raw):])
				}
			}
		}
	})
}

func TestALaneAnswersAsGRPCDoes(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		r.awaitReadLane()
		byGRPC, messages := r.grpcReads.Load(), storagev1.NewMessageServiceClient(r.wrapped)
		_, err := messages.Get(t.Context(), &storagev1.GetRequest{Topic: "missing"})
		testkit.WantError(t, err, errNoSuchTopic)
		many, err := messages.GetMany(t.Context(), &storagev1.GetManyRequest{})
		if err != nil || many.GetResults()[0].GetNextQueueOffset() != 7 {
			t.Errorf("GetMany yields %v, %v", many, err)
		}
		r.get(0, 0, &Placement{})
		if r.get(100, 1000); r.grpcReads.Load() != byGRPC {
			t.Error("gRPC has carried one of these reads")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if _, err = messages.Get(ctx, &storagev1.GetRequest{Topic: "slow"}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a read beyond its deadline yields %v", err)
		}
	})
}

func TestALookupTakesALaneOnlyIfBothSidesAllowIt(t *testing.T) {
	t.Parallel()
	r := startRig(t, grpcx.TLSSection{})
	r.awaitReadLane()
	messages, req := storagev1.NewMessageServiceClient(r.wrapped), &storagev1.GetByKeyRequest{BeforeOffset: 7}
	if resp, err := messages.GetByKey(t.Context(), req, AsNode{}); err != nil || resp.GetNextBeforeOffset() != 7 {
		t.Errorf("a lookup on a lane yields %v, %v", resp, err)
	}
	// The rig's gRPC server lacks the method.
	if _, err := messages.GetByKey(t.Context(), req); errdefs.ClassOf(err) != errdefs.Unimplemented {
		t.Errorf("a lookup without the option yields %v", err)
	}
	reads := &r.wrapped.(*storage).reads
	reads.mu.Lock()
	for _, lane := range reads.idle {
		lane.takesLookups = false
	}
	reads.mu.Unlock()
	if _, err := messages.GetByKey(t.Context(), req, AsNode{}); errdefs.ClassOf(err) != errdefs.Unimplemented {
		t.Errorf("a lookup at a storage of 0.9.0 yields %v", err)
	}
}

func TestAReadThatIsTracedOrAwaitsItsHeaderGoesByGRPC(t *testing.T) {
	t.Parallel()
	r := startRig(t, grpcx.TLSSection{})
	r.awaitReadLane()
	onLanes := r.laneReads.Load()
	ctx := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled,
	}))
	_, err := storagev1.NewMessageServiceClient(r.wrapped).Get(ctx, &storagev1.GetRequest{})
	if err != nil || r.laneReads.Load() != onLanes {
		t.Errorf("a lane has carried the traced read, or it has failed: %v", err)
	}
	if r.get(1, 1, grpcx.OnHeader{Arrived: func() {}}); r.laneReads.Load() != onLanes {
		t.Error("a lane has carried a read that awaits its header")
	}
}

func TestGRPCRepeatsTheReadOfABrokenLane(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		r.awaitReadLane()
		lanes := &r.wrapped.(*storage).reads
		lanes.mu.Lock()
		for _, lane := range lanes.idle {
			_ = belowTLS(lane.netConn).Close()
		}
		lanes.mu.Unlock()
		r.get(10, 10)
		r.awaitReadLane()
	})
}

func TestAReplyBeyondTheProxysLimitIsRefusedAsByGRPC(t *testing.T) {
	t.Parallel()
	r := startRig(t, grpcx.TLSSection{})
	for _, opts := range [][]grpc.CallOption{nil, {&Placement{}}} { // The missing Buffer must not be called.
		r.awaitReadLane()
		req := &storagev1.GetRequest{MaxMessages: 6, MaxBytes: 1 << 20}
		_, err := storagev1.NewMessageServiceClient(r.wrapped).Get(t.Context(), req, opts...)
		if errdefs.ReasonOf(err) != grpcx.ReasonMessageTooLarge {
			t.Errorf("the read yields %v", err)
		}
	}
}

func TestSlowReadsTakeABoundedNumberOfLanesAndHoldUpNoOther(t *testing.T) {
	t.Parallel()
	r := startRig(t, grpcx.TLSSection{})
	ctx, cancel := context.WithCancel(t.Context())
	var slow sync.WaitGroup
	defer slow.Wait()
	defer cancel()
	lanes := &r.wrapped.(*storage).reads
	for range maxReadLanes {
		r.awaitReadLane()
		before := r.laneReads.Load()
		slow.Go(func() {
			_, _ = storagev1.NewMessageServiceClient(r.wrapped).Get(ctx, &storagev1.GetRequest{Topic: "slow"})
		})
		testkit.Eventually(t, "the slow read", func() bool { return r.laneReads.Load() > before })
	}
	for range 10 {
		r.get(1, 1)
	}
	lanes.mu.Lock()
	if lanes.count != maxReadLanes || lanes.opening {
		t.Errorf("%d lanes are open, and a further one is being opened: %v", lanes.count, lanes.opening)
	}
	lanes.mu.Unlock()
	cancel()
	for range maxReadLanes { // The storage's handlers end with their callers.
		testkit.Must(t, <-r.ended)
	}
}

// refusingStorage refuses each stream, and answers each read.
type refusingStorage struct{ streams int }

func (*refusingStorage) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return nil
}

func (s *refusingStorage) NewStream(
	context.Context, *grpc.StreamDesc, string, ...grpc.CallOption,
) (grpc.ClientStream, error) {
	s.streams++
	return nil, errdefs.New(errdefs.Unimplemented, "RPC_UNIMPLEMENTED", "the service is unknown")
}

func TestAStorageThatRefusesLanesIsSeldomAskedForOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusing := new(refusingStorage)
		messages := storagev1.NewMessageServiceClient(new(Dialer).Wrap("refusing:1", refusing))
		for began := time.Now(); time.Since(began) < 10*time.Minute; synctest.Sleep(100 * time.Millisecond) {
			_, err := messages.Get(t.Context(), &storagev1.GetRequest{})
			testkit.Must(t, err)
		}
		if refusing.streams < 9 || refusing.streams > 13 {
			t.Errorf("the storage was asked %d times in ten minutes", refusing.streams)
		}
	})
}

func readFrame(t *testing.T, head readHead, req *storagev1.GetRequest) []byte {
	t.Helper()
	var sent bytes.Buffer
	testkit.Must(t, newConn(memoryConn{out: &sent}).sendMessage(head.appendTo(nil), req, nil))
	return sent.Bytes()
}

func TestAProxyThatStopsReadingLosesItsLane(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		ticket, cancel := r.readTicket()
		defer cancel()
		const reads = 100 // Their answers are far more than the sockets hold.
		frame := readFrame(t, readHead{kind: kindGetRecords, timeout: 200 * time.Millisecond},
			&storagev1.GetRequest{MaxMessages: 4, MaxBytes: 1 << 20})
		_, err := r.openWith(ticket).netConn.Write(slices.Repeat(frame, reads))
		testkit.Must(t, err)
		if err := <-r.ended; err != nil || r.laneReads.Load() > reads/4 {
			t.Errorf("the storage has carried out %d reads, and ends with %v", r.laneReads.Load(), err)
		}
	})
}

func TestAMalformedReadEndsItsLane(t *testing.T) {
	t.Parallel()
	r := startRig(t, grpcx.TLSSection{})
	for name, frame := range map[string][]byte{
		"oversized":       binary.BigEndian.AppendUint32(nil, maxReadFrame+1),
		"empty":           {0, 0, 0, 0},
		"an unknown kind": readFrame(t, readHead{kind: 99}, nil),
		"too much room":   readFrame(t, readHead{kind: kindGetRecords, added: maxAdded + 1}, nil),
		"no protobuf":     {0, 0, 0, 8, 1, 0, 0, 0, 1, 0, 0, 0xFF},
	} {
		ticket, cancel := r.readTicket()
		_, err := r.openWith(ticket).netConn.Write(frame)
		if err = errors.Join(err, <-r.ended); !errors.Is(err, errMalformed) || r.laneReads.Load() != 0 {
			t.Errorf("%s: %v, after %d reads", name, err, r.laneReads.Load())
		}
		cancel()
	}
}
