package coordinator

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/client/config"
)

// watchedNode calls onWatch for each watch, and then refuses it.
type watchedNode struct {
	service
	onWatch func()
}

func (n watchedNode) WatchLite(
	context.Context, *LiteWatch, ...grpc.CallOption,
) (grpc.ServerStreamingClient[LiteLosses], error) {
	n.onWatch()
	return nil, ErrNoLiteGroup
}

func TestAWatchTakesAConnectionThatHasRoomForALongPoll(t *testing.T) {
	const addr = "127.0.0.1:1"
	l, err := newLeaders(config.Options{Addresses: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	n, err := l.Get(addr)
	if err != nil {
		t.Fatal(err)
	}
	free, during := &pollConn{}, 0
	free.service = watchedNode{onWatch: func() { during = free.polls }}
	n.service = watchedNode{onWatch: func() { t.Error("the watch uses the full connection") }}
	n.conns = []*pollConn{{n.service, pollsPerLine}, free}
	c := &Client{leaders: l, life: t.Context(), timeout: time.Second}
	if _, err := c.WatchLite(t.Context(), &LiteWatch{}); !errors.Is(err, ErrNoLiteGroup) {
		t.Errorf("the watch ends with %v", err)
	}
	if during != 1 || free.polls != 0 {
		t.Errorf("the connection has %d polls during the watch and %d after it, want 1 and 0", during, free.polls)
	}
}
