package apps

import (
	"fmt"
	"math/rand/v2"
	"sync"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// link is a connection that belongs to one client, whose goroutines share it. After a failure the client connects anew,
// to the next proxy, as behind a balancer of connections.
type link struct {
	o *Options

	mu   sync.Mutex
	at   int
	conn *grpc.ClientConn // nil: the next call connects
}

func (a *Apps) newLink() *link { return &link{o: &a.o, at: rand.N(len(a.o.Proxies))} }

// get returns the connection, and the number of its proxy.
func (l *link) get() (*grpc.ClientConn, int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil {
		conn, err := grpcx.Dial(l.o.Proxies[l.at], grpcx.ClientOptions{Network: l.o.Network})
		if err != nil {
			panic(fmt.Sprint("the same address and options have worked in New: ", err))
		}
		l.conn = conn
	}
	return l.conn, l.at
}

// drop closes a connection on which a call has failed, unless another goroutine has done so. nil stands for any.
func (l *link) drop(conn *grpc.ClientConn) {
	l.mu.Lock()
	dropped := l.conn
	if dropped == nil || conn != nil && conn != dropped {
		l.mu.Unlock()
		return
	}
	l.conn, l.at = nil, (l.at+1)%len(l.o.Proxies)
	l.mu.Unlock()
	_ = dropped.Close() // it fails only a second time
}
