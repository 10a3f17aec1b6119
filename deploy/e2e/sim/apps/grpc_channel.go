package apps

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

const (
	// longestReconnectPause is 120 s in gRPC's libraries. After a long outage, that pause would hide a cluster's stall.
	longestReconnectPause = 3 * time.Second
	// A balancer checks a silent proxy after probeInterval.
	probeInterval = 10 * time.Second
)

// channel is a gRPC client's way to the proxies. It uses the first address of its list that works, and stays there
// until the connection ends, whatever the answers are. Its methods may be called concurrently.
type channel struct {
	owner     client
	addresses []resolver.Address
	// balanced makes it leave a silent proxy by itself, as a balancer does.
	balanced bool
	// window is that of HTTP/2; 0: it begins at 64 KiB and grows with the link, as in Go.
	window int32
	// intercept may be nil.
	intercept grpc.UnaryClientInterceptor
	// relayed makes each call on a connection of its own.
	relayed      bool
	blockedUntil atomic.Pointer[time.Time] // see block

	mu   sync.Mutex
	conn *grpc.ClientConn // nil: the next call connects
}

func newChannel(c client, addresses []string) *channel {
	ch := &channel{owner: c}
	for _, addr := range shuffled(addresses) {
		ch.addresses = append(ch.addresses, resolver.Address{Addr: addr})
	}
	return ch
}

func (ch *channel) service() v2.MessagingServiceClient {
	ch.awaitEventLoop()
	if ch.relayed {
		return v2.NewMessagingServiceClient(relay{ch.owner})
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.conn == nil {
		ch.conn = ch.open()
	}
	return v2.NewMessagingServiceClient(ch.conn)
}

func (ch *channel) open() *grpc.ClientConn {
	list, pauses := manual.NewBuilderWithScheme("list"), grpcbackoff.DefaultConfig
	list.InitialState(resolver.State{Addresses: ch.addresses})
	pauses.MaxDelay = longestReconnectPause
	options := []grpc.DialOption{
		grpc.WithResolvers(list), grpc.WithNoProxy(), grpc.WithContextDialer(ch.dial), grpc.WithDisableRetry(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: requestTimeout}),
	}
	if ch.balanced {
		probes := keepalive.ClientParameters{Time: probeInterval, Timeout: requestTimeout, PermitWithoutStream: true}
		options = append(options, grpc.WithKeepaliveParams(probes))
	}
	if ch.intercept != nil {
		options = append(options, grpc.WithUnaryInterceptor(ch.intercept))
	}
	if ch.window > 0 {
		options = append(options, grpc.WithStaticStreamWindowSize(ch.window), grpc.WithStaticConnWindowSize(ch.window))
	}
	conn, err := grpc.NewClient("list:///proxies", options...)
	if err != nil {
		panic(fmt.Sprint("the constant options of a channel are wrong: ", err))
	}
	return conn
}

func (ch *channel) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := ch.owner.o.Network.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	ch.owner.logf("connects to %s", addr)
	return loopConn{conn, ch}, nil
}

// close ends the connection. A later call connects anew.
func (ch *channel) close() {
	ch.mu.Lock()
	conn := ch.conn
	ch.conn = nil
	ch.mu.Unlock()
	if conn != nil {
		_ = conn.Close() // it fails only a second time
	}
}
