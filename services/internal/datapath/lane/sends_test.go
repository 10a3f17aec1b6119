package lane

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// numbered returns groups of all sizes, some of which no socket takes at once.
func numbered(i int) []byte {
	sizes := []int{0, 100, smallFrame - 8, smallFrame, 0, 70_000, 1, maxTestGroup - 8}
	return append(binary.BigEndian.AppendUint32(nil, uint32(i)), bytes.Repeat([]byte{byte(i)}, sizes[i%len(sizes)])...)
}

func TestGroupsKeepTheirOrderWhileTheyMoveToALane(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		const onGRPC, onLane = 20, 100
		isNear, mayDial, dial := make(chan struct{}), make(chan struct{}), r.dialer.Dial
		reportNear := sync.OnceFunc(func() { close(isNear) })
		r.dialer.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			reportNear()
			<-mayDial
			return dial(ctx, addr)
		}
		stream, shortcut := r.openSends(t.Context())
		sent := make(chan int, 1)
		go func() {
			count := 0
			for left := onLane; left > 0; count++ {
				if count == onGRPC {
					<-isNear // Behind a flood of groups, no round trip on a slow machine would be quick enough.
					close(mayDial)
				}
				if shortcut.lane.Load() != nil {
					left--
				}
				if !shortcut.TrySend(func() []byte { return numbered(count) }) {
					_ = stream.Send(&storagev1.SendGroupsRequest{Group: numbered(count)}) // Recv reports a failure.
				}
			}
			_ = stream.CloseSend()
			sent <- count
		}()
		received := 0
		resp, err := stream.Recv()
		for ; err == nil; resp, err = stream.Recv() {
			if !bytes.Equal(resp.GetOutcomes(), numbered(received)) {
				t.Fatalf("group %d is missing or has changed", received)
			}
			received++
		}
		if want := <-sent; !errors.Is(err, io.EOF) || received != want {
			t.Errorf("%d of %d groups are answered, and the stream ends with %v", received, want, err)
		}
		testkit.Must(t, <-r.ended)
	})
}

func TestSendsStayOnGRPCBehindARelayForHTTP2(t *testing.T) {
	t.Parallel()
	r, tried := startRig(t, grpcx.TLSSection{}), make(chan struct{}, 16)
	r.dialer.Dial = func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			_, _ = io.ReadFull(far, make([]byte, len("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")))
			_, _ = far.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n"))
			tried <- struct{}{}
		}()
		return near, nil
	}
	stream, shortcut := r.openSends(t.Context())
	r.echo(stream, "before")
	<-tried
	r.echo(stream, "after")
	for range 2 {
		r.get(1, 1)
	}
	<-tried
	if r.get(1, 1); shortcut.lane.Load() != nil || r.grpcReads.Load() != 3 {
		t.Errorf("a lane is in use, and gRPC has carried %d reads", r.grpcReads.Load())
	}
}

func TestOutcomesStayOnGRPCIfTheProxyHasGivenItsLaneUp(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		stream, err := storagev1.NewSendServiceClient(r.bare).SendGroups(t.Context())
		testkit.Must(t, err)
		first, err := stream.Recv()
		testkit.Must(t, err)
		r.openWith(first.GetLaneTicket()).close()
		r.echo(stream, "by gRPC")
		testkit.Must(t, stream.CloseSend())
		if resp, err := stream.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("the stream goes on with %v, %v", resp, err)
		}
	})
}

func TestALaneOfSendsEndsWithItsStream(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithCancel(t.Context())
		stream, err := storagev1.NewSendServiceClient(r.bare).SendGroups(ctx)
		testkit.Must(t, err)
		first, err := stream.Recv()
		testkit.Must(t, err)
		lane := r.openWith(first.GetLaneTicket())
		testkit.Must(t, errors.Join(lane.send(nil, nil), stream.CloseSend(), lane.send([]byte("taken"), nil)))
		_, err = lane.receive(maxTestGroup)
		testkit.Must(t, err)
		cancel()
		<-r.ended
		_ = lane.send([]byte("too late"), nil) // The storage may have closed the lane already.
		if frame, err := lane.receive(maxTestGroup); err == nil || r.groups.Load() != 1 {
			t.Errorf("%d groups were taken, and the lane yields %q, %v", r.groups.Load(), frame, err)
		}
	})
}

func TestAStoppingStorageGoesOnAnsweringItsLane(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		stream, _ := r.sendsOnALane(t.Context())
		r.awaitReadLane()
		r.stop()
		testkit.Must(t, <-r.ended) // The stop has ended the lane for reads.
		r.echo(stream, "under way")
		testkit.Must(t, stream.CloseSend())
		if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("the stream ends with %v", err)
		}
	})
}

func TestTheEndOfALaneLooksLikeTheEndOfAGRPCStream(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		stream, lane := r.sendsOnALane(t.Context())
		_ = belowTLS(lane.netConn).Close()
		if _, err := stream.Recv(); errdefs.ReasonOf(err) != grpcx.ReasonUnreachable {
			t.Errorf("a broken lane yields %v", err)
		}
		<-r.ended
		ctx, cancel := context.WithCancel(t.Context())
		stream, _ = r.sendsOnALane(ctx)
		cancel()
		if _, err := stream.Recv(); !errors.Is(err, context.Canceled) {
			t.Errorf("a cancelled stream yields %v", err)
		}
	})
}

func TestAnOversizedGroupEndsItsLaneBeforeItArrives(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		stream, lane := r.sendsOnALane(t.Context())
		_, err := lane.netConn.Write(binary.BigEndian.AppendUint32(nil, maxTestGroup+1))
		testkit.Must(t, err)
		testkit.WantError(t, <-r.ended, errMalformed)
		if _, err := stream.Recv(); errdefs.ReasonOf(err) != grpcx.ReasonUnreachable {
			t.Errorf("the proxy gets %v", err)
		}
	})
}
