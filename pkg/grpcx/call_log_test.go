package grpcx

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestTheFieldsOfALoggedCall(t *testing.T) {
	var log strings.Builder
	r := reporter{log: slog.New(slog.NewTextHandler(&log, nil)), slow: time.Second, suppressed: 3}
	ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: advertisedAddr("shop:1")})
	r.ended(ctx, "/a.B/C", errdefs.New(errdefs.Internal, "BROKEN", "broken").Wrap(io.EOF), time.Millisecond)
	r.ended(ctx, "/a.B/C", nil, time.Minute)
	for _, want := range []string{
		`level=ERROR msg="call failed" method=/a.B/C code=Internal took=1ms peer=shop:1 suppressed=3 error="broken`,
		`level=INFO msg="slow call" method=/a.B/C code=OK took=1m0s peer=shop:1` + "\n",
	} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("%s is not in\n%s", want, log.String())
		}
	}
}

func TestInterceptorsAllocateNothingForACallThatIsNotLogged(t *testing.T) {
	s := &Server{opts: ServerOptions{}.orDefault(), calls: newCalls()}
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	info := &grpc.UnaryServerInfo{FullMethod: putMethod}
	echo := func(_ context.Context, request any) (any, error) { return request, nil }
	for i, intercept := range s.unaryInterceptors() {
		if n := testing.AllocsPerRun(100, func() { _, _ = intercept(ctx, nil, info, echo) }); n > 0 {
			t.Errorf("interceptor %d allocates %v times", i, n)
		}
	}
}
