package grpcv2

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

type noGuard struct{}

func (noGuard) Protect(d *grpc.ServiceDesc) (*grpc.ServiceDesc, error) { return d, nil }

// gatedServer passes calls through a gate as gRPC would. Each waits for its body, for the processor, and in its
// handler.
type gatedServer struct {
	v2.UnimplementedMessagingServiceServer
	gate                   *SendGate
	limits                 overload.Limits
	method                 grpc.MethodHandler
	upload                 func(context.Context)
	awaitProcessor, handle func()
	ended                  func() // It may be nil.
	calls                  sync.WaitGroup
	inTime, late           atomic.Int64 // count the calls that were stored.
}

func newGatedServer(t *testing.T, memory int64, awaitProcessor, handle func()) *gatedServer {
	t.Helper()
	s := &gatedServer{upload: func(context.Context) {}, awaitProcessor: awaitProcessor, handle: handle}
	s.gate = NewSendGate(noGuard{}, &s.limits, overload.SizesFor(memory, memory, 0), 9<<20)
	s.gate.requestSize = func(context.Context) int64 { return 0 }
	desc, err := s.gate.Protect(&v2.MessagingService_ServiceDesc)
	testkit.Must(t, err)
	for _, m := range desc.Methods {
		if m.MethodName == "SendMessage" {
			s.method = m.Handler
		}
	}
	return s
}

func (s *gatedServer) SendMessage(ctx context.Context, _ *v2.SendMessageRequest) (*v2.SendMessageResponse, error) {
	if s.handle(); ctx.Err() == nil {
		s.inTime.Add(1)
	} else {
		s.late.Add(1)
	}
	return &v2.SendMessageResponse{}, nil
}

// call begins a call with a timeout of 3 s, and returns the code with which the gate has let it in or refused it.
func (s *gatedServer) call(ctx context.Context, method string) codes.Code {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	ctx, err := s.gate.Tap(ctx, &tap.Info{FullMethodName: method})
	if err != nil || method != v2.MessagingService_SendMessage_FullMethodName {
		cancel()
		return status.Code(err)
	}
	s.calls.Go(func() {
		defer cancel()
		_, _ = s.method(s, ctx, func(any) error { s.upload(ctx); return nil },
			func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
				s.awaitProcessor()
				return next(ctx, req)
			})
		if s.ended != nil {
			s.ended()
		}
	})
	synctest.Wait()
	return codes.OK
}

func (s *gatedServer) reports(text string) bool {
	all := s.limits.Report()
	return len(all) == 1 && strings.Contains(all[0].GetProblem(), text)
}

func TestSendsLeaveHalfOfTheMemoryToConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memory = 16 << 20
		stored := make(chan struct{})
		s, admitted := newGatedServer(t, memory, func() { <-stored }, func() {}), 0
		for s.call(t.Context(), v2.MessagingService_SendMessage_FullMethodName) == codes.OK && admitted < memory {
			admitted++
		}
		receive := s.call(t.Context(), v2.MessagingService_ReceiveMessage_FullMethodName)
		if admitted != memory/2/sendCallCost || receive != codes.OK || !s.reports("memory") {
			t.Errorf("%d sends are admitted, a receive gets %v, and the report is %v", admitted, receive, s.limits.Report())
		}
		close(stored)
		s.calls.Wait()
		dropped, drop := context.WithCancel(t.Context()) // gRPC may drop a call behind its tap handle.
		_, _ = s.gate.Tap(dropped, &tap.Info{FullMethodName: v2.MessagingService_SendMessage_FullMethodName})
		drop()
		synctest.Wait()
		if used := s.gate.memory.Used(); used != 0 {
			t.Errorf("%d bytes are used after all calls have ended", used)
		}
	})
}

func TestACallThatHasWaitedTooLongIsRefusedOnlyInAnOverload(t *testing.T) {
	for _, overloaded := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const calls = 2 * minWaitingCalls
			s := newGatedServer(t, 1<<30, func() { <-time.After(2500 * time.Millisecond) }, func() {})
			for range calls {
				s.call(t.Context(), v2.MessagingService_SendMessage_FullMethodName)
			}
			if <-time.After(2 * time.Second); overloaded {
				_ = s.gate.refuseForProcessor(&connection{}, time.Now())
			}
			if s.calls.Wait(); (s.inTime.Load() < calls) != overloaded {
				t.Errorf("overloaded: %v; %d of %d calls are stored", overloaded, s.inTime.Load(), calls)
			}
		})
	}
}

func TestSendsBeyondTheProcessorAreRefusedBeforeTheyAreRead(t *testing.T) {
	const capacity = 1000 // calls each second
	for name, c := range map[string]struct {
		perSecond, count int
		wantInTime       int64
	}{
		"a burst":       {20 * capacity, 2 * capacity, 2 * capacity},
		"too many":      {capacity * 3 / 2, 12 * capacity, 8 * capacity},
		"far too many":  {5 * capacity, 20 * capacity, 4 * capacity * 9 / 10},
		"nearly enough": {capacity * 9 / 10, 2 * capacity, 2 * capacity},
	} {
		synctest.Test(t, func(t *testing.T) {
			processor := make(chan struct{}, 1)
			read := func() {
				processor <- struct{}{}
				<-time.After(time.Second / capacity / 5)
			}
			handle := func() { <-time.After(time.Second / capacity * 4 / 5) }
			s, refused := newGatedServer(t, 1<<30, read, handle), 0
			s.ended = func() { <-processor }
			for range c.count {
				if s.call(t.Context(), v2.MessagingService_SendMessage_FullMethodName) == codes.ResourceExhausted {
					refused++
				}
				<-time.After(time.Second / time.Duration(c.perSecond))
			}
			s.calls.Wait()
			late := s.late.Load()
			if s.inTime.Load() < c.wantInTime || late > 0 || s.reports("processor") != (refused > 0) {
				t.Errorf("%s: %d calls are in time, %d late and %d refused", name, s.inTime.Load(), late, refused)
			}
		})
	}
}

func TestASlowUploadIsNoFullProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const underWay, calls = 600, 8000
		s, link, window := newGatedServer(t, 1<<30, func() {}, func() {}), make(chan struct{}, 1), make(chan struct{}, underWay)
		s.upload = func(context.Context) {
			link <- struct{}{}
			<-time.After(time.Second / underWay)
			<-link
		}
		s.ended = func() { <-window }
		for i := range calls {
			window <- struct{}{}
			if code := s.call(t.Context(), v2.MessagingService_SendMessage_FullMethodName); code != codes.OK {
				t.Errorf("call %d gets %v", i, code)
				break
			}
		}
		if s.calls.Wait(); s.inTime.Load() != calls {
			t.Errorf("%d calls are in time, and the report is %v", s.inTime.Load(), s.limits.Report())
		}
	})
}

func TestSlowUploadsOfLargeMessagesKeepNoSmallSendOut(t *testing.T) {
	type sizeKey struct{}
	synctest.Test(t, func(t *testing.T) {
		s := newGatedServer(t, 256<<20, func() {}, func() {})
		s.gate.requestSize = func(ctx context.Context) int64 { return ctx.Value(sizeKey{}).(int64) }
		s.upload = func(ctx context.Context) {
			if s.gate.requestSize(ctx) > 100 {
				<-time.After(2 * time.Second)
			}
		}
		for range 1000 {
			s.call(context.WithValue(t.Context(), sizeKey{}, int64(4<<20)), v2.MessagingService_SendMessage_FullMethodName)
		}
		for i := range int64(15) {
			<-time.After(100 * time.Millisecond)
			s.call(context.WithValue(t.Context(), sizeKey{}, int64(100)), v2.MessagingService_SendMessage_FullMethodName)
			if s.inTime.Load() != i+1 || s.gate.memory.Used() > s.gate.memory.Size {
				t.Errorf("%d of %d small sends are stored, beside %d bytes", s.inTime.Load(), i+1, s.gate.memory.Used())
			}
		}
		s.calls.Wait()
	})
}

func TestAnOverloadedProxyStoresNoCallThatHasWaitedInItsSocket(t *testing.T) {
	for _, c := range []struct {
		backlog    time.Duration
		overloaded bool
		want       codes.Code
	}{{time.Second, true, codes.OK}, {2 * time.Second, true, codes.ResourceExhausted}, {time.Minute, false, codes.OK}} {
		synctest.Test(t, func(t *testing.T) {
			s := newGatedServer(t, 1<<30, func() { <-time.After(time.Millisecond) }, func() {})
			for range 2 * minWaitingCalls {
				s.call(t.Context(), v2.MessagingService_SendMessage_FullMethodName)
			}
			if s.gate.backlog = func(*grpcx.Connection) time.Duration { return c.backlog }; c.overloaded {
				_ = s.gate.refuseForProcessor(&connection{}, time.Now())
			}
			if got := s.call(t.Context(), v2.MessagingService_SendMessage_FullMethodName); got != c.want {
				t.Errorf("%+v: the call gets %v", c, got)
			}
			s.calls.Wait()
		})
	}
}
