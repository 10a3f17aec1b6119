package grpcx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/network"
)

const (
	minBackoff     = 100 * time.Millisecond
	maxBackoff     = 5 * time.Second
	connectTimeout = 5 * time.Second

	passthrough = "passthrough:///" // in front of host:port, a target that gRPC does not resolve
)

// StandInHeader marks the calls of a consumer that a slave's config sync node may serve in place of a master.
const StandInHeader = "x-tandem-stand-in"

// ClientOptions are the settings of a Dialer. The zero value works: plain text, defaults, no telemetry.
type ClientOptions struct {
	TLS        TLS
	Log        *slog.Logger  // nil: none
	MaxMessage int           // bytes of an encoded message in either direction; 0: DefaultMaxMessage
	Timeout    time.Duration // given to unary calls without a deadline; 0: 10 s, negative: none
	Providers  Providers
	// MinBackoff and MaxBackoff bound the pause before the next try to connect, ConnectTimeout a try; 0: 100 ms, 5 s, 5 s.
	MinBackoff, MaxBackoff, ConnectTimeout time.Duration
	// KeepaliveTimeout ends a connection on which a ping or sent bytes stay without an answer; 0: 5 s.
	KeepaliveTimeout time.Duration
	// Credentials go with every call; nil: none.
	Credentials Credentials
	// Network is that of the caller's process; nil: the running program's.
	Network *network.Network
	// Dial makes the connections; nil: Network does, and the running program's also knows unix: addresses.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

func (o ClientOptions) orDefault() ClientOptions {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.MaxMessage = cmp.Or(o.MaxMessage, DefaultMaxMessage)
	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
	o.MinBackoff = cmp.Or(o.MinBackoff, minBackoff)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, maxBackoff)
	o.ConnectTimeout = cmp.Or(o.ConnectTimeout, connectTimeout)
	return o
}

// Dialer makes connections that share credentials and one telemetry handler: a program has one per set of options, not
// one per connection.
type Dialer struct {
	opts    []grpc.DialOption
	creds   credentials.TransportCredentials
	network *network.Network
	dial    func(ctx context.Context, addr string) (net.Conn, error) // nil: the network connects
}

// NewDialer makes a dialer. It fails with ErrTLSFiles, or a field error, when the TLS settings cannot be used.
func NewDialer(o ClientOptions) (*Dialer, error) {
	o = o.orDefault()
	if err := checkCredentials(o.Credentials); err != nil {
		return nil, err
	}
	meters, err := newInstruments(o.Providers.orDefault().MeterProvider, o.Log)
	if err != nil {
		return nil, err
	}
	creds, err := transportCredentials(o.TLS, false, o.Log, meters)
	if err != nil {
		return nil, err
	}
	return &Dialer{opts: dialOptions(o, creds), creds: creds, network: o.Network, dial: o.Dial}, nil
}

func dialOptions(o ClientOptions, creds credentials.TransportCredentials) []grpc.DialOption {
	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(plainLocally{creds}),
		grpc.WithDefaultCallOptions(
			grpc.MaxCallRecvMsgSize(o.MaxMessage), grpc.MaxCallSendMsgSize(o.MaxMessage)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: keepaliveTime, Timeout: cmp.Or(o.KeepaliveTimeout, keepaliveTimeout), PermitWithoutStream: true,
		}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: o.MinBackoff, Multiplier: backoff.DefaultConfig.Multiplier, Jitter: backoff.DefaultConfig.Jitter,
				MaxDelay: o.MaxBackoff,
			},
			MinConnectTimeout: o.ConnectTimeout,
		}),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connWindow),
		grpc.WithReadBufferSize(buffer),
		grpc.WithWriteBufferSize(buffer),
		grpc.WithMaxHeaderListSize(maxHeaders),
		grpc.WithDisableServiceConfig(),
		grpc.WithNoProxy(), // as the raw connections between nodes
		grpc.WithChainUnaryInterceptor(clientUnary(o), watchHeader),
		grpc.WithChainStreamInterceptor(clientStream(o)),
	}
	if !o.Providers.off() {
		opts = append(opts, grpc.WithStatsHandler(o.Providers.clientHandler()))
	}
	if o.Credentials != nil {
		opts = append(opts, grpc.WithPerRPCCredentials(&bearer{from: o.Credentials}))
	}
	if o.TLS.ServerName != "" {
		opts = append(opts, grpc.WithAuthority(o.TLS.ServerName))
	}
	if o.Dial != nil {
		opts = append(opts, grpc.WithContextDialer(o.Dial))
	} else if o.Network != nil {
		opts = append(opts, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return o.Network.Dial(ctx, "tcp", addr)
		}))
	}
	return opts
}

// Dial returns a connection to addr, host:port or a gRPC target such as unix:///run/x.sock. It does not wait for the
// server. The host is looked up anew at each connect, so that a container that comes back with another address is found.
// A connection that an outdated name has led to another node is made anew once the name is corrected.
func (d *Dialer) Dial(addr string) (*grpc.ClientConn, error) {
	target, opts, watch := addr, d.opts, &nameWatch{dialer: d}
	if !strings.Contains(addr, "://") && !strings.HasPrefix(addr, "unix:") {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, errdefs.Invalid("address", "%q is not host:port", addr).WithRemedy("write for example 127.0.0.1:10911")
		}
		target = passthrough + addr
		opts = append(slices.Clip(opts), grpc.WithContextDialer(watch.connect))
		if d.dial == nil {
			opts = append(opts, grpc.WithResolvers(afterFirstLookup{d.network, addr}))
		}
	}
	conn, err := grpc.NewClient(target, opts...)
	if err != nil {
		return nil, errdefs.Invalid("address", "%q is no gRPC target", addr).Wrap(err)
	}
	watch.conn = conn // It makes no socket before its first use.
	return conn, nil
}

// Dial makes a Dialer for one connection.
func Dial(addr string, o ClientOptions) (*grpc.ClientConn, error) {
	d, err := NewDialer(o)
	if err != nil {
		return nil, err
	}
	return d.Dial(addr)
}

func clientUnary(o ClientOptions) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if _, ok := ctx.Deadline(); !ok && o.Timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, o.Timeout)
			defer cancel()
		}
		var server peer.Peer // gRPC fills it only if the call has got a working connection
		err := invoke(withBehalfHeader(ctx), method, req, reply, cc, append(slices.Clip(opts), grpc.Peer(&server))...)
		return clientError(err, cc, o, server.Addr != nil)
	}
}

func clientStream(o ClientOptions) grpc.StreamClientInterceptor {
	return func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		cs, err := open(withBehalfHeader(ctx), desc, cc, method, opts...)
		if err != nil {
			return nil, clientError(err, cc, o, false)
		}
		return &clientErrors{ClientStream: cs, turn: func(err error) error { return clientError(err, cc, o, true) }}, nil
	}
}

// clientErrors turns the errors of a stream back.
type clientErrors struct {
	grpc.ClientStream
	turn func(error) error
}

func (s *clientErrors) Header() (metadata.MD, error) {
	md, err := s.ClientStream.Header()
	return md, s.turn(err)
}

func (s *clientErrors) CloseSend() error { return s.turn(s.ClientStream.CloseSend()) }

func (s *clientErrors) SendMsg(m any) error { return s.turn(s.ClientStream.SendMsg(m)) }

func (s *clientErrors) RecvMsg(m any) error { return s.turn(s.ClientStream.RecvMsg(m)) }

// clientError is FromStatus with the address where the server was not reached; one that is named already is the server's.
// connected says that the handshake had succeeded, so that neither the address nor the TLS settings are at fault.
func clientError(err error, cc *grpc.ClientConn, o ClientOptions, connected bool) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	err = FromStatus(err)
	addr, isHostPort := strings.CutPrefix(cc.Target(), passthrough)
	if e := errdefs.As(err); e != nil && e.Class == errdefs.DeadlineExceeded && !connected && isHostPort && o.Dial == nil {
		if slow := pendingLookup(o.Network, addr); slow != nil {
			return e.WithMsg("dial tcp: %v", slow).WithRemedy(dnsRemedy).With("address", addr)
		}
	}
	if e := errdefs.As(err); e != nil && e.Reason == ReasonUnreachable && e.Meta["address"] == "" {
		if connected {
			e = e.WithRemedy("the server has stopped or crashed, or the network has failed: see the server's log")
		} else if r := connectionRemedy(e.Msg, o.TLS); r != "" {
			e = e.WithRemedy("%s", r)
		}
		return e.WithMsg("%s", strings.Replace(e.Msg, noAnswer, fmt.Sprintf("%s from %s within %v", noAnswer, addr, o.ConnectTimeout), 1)).With("address", addr)
	}
	return err
}
