package servicetest

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// Running is a service in this process.
type Running struct {
	stop func() error
	over chan struct{}
}

// Serve starts a service and returns when it is built. If build fails, it returns that error and nothing runs.
func Serve(name string, c service.Common, build func(*service.Env) ([]service.Actor, error)) (*Running, error) {
	ctx, cancel := context.WithCancel(context.Background())
	tel, err := telemetry.Open(ctx, "tandem-"+name, "test", c.Telemetry)
	if err != nil {
		cancel()
		return nil, err
	}
	tel.MeterProvider = seen{tel.MeterProvider}
	env := &service.Env{
		Telemetry: tel, Name: name, Version: "test", Budget: c.ShutdownTimeout, Machine: service.ThisMachine(),
	}
	built, ended, over := make(chan struct{}), make(chan error, 1), make(chan struct{})
	go func() {
		ended <- service.Serve(ctx, env, func(context.Context) ([]service.Actor, error) {
			actors, err := build(env)
			if err == nil {
				close(built)
			}
			return actors, err
		})
		close(over)
	}()
	select {
	case <-built:
	case err := <-ended:
		select {
		case <-built: // and over already
			ended <- err
		default:
			cancel()
			return nil, err
		}
	}
	return &Running{over: over, stop: sync.OnceValue(func() error {
		cancel()
		err := <-ended
		forks.Lock()
		defer forks.Unlock()
		return err
	})}, nil
}

// Stop ends the service as SIGTERM does and returns how it ended.
func (r *Running) Stop() error { return r.stop() }

// Over is closed when the service has ended, by itself too.
func (r *Running) Over() <-chan struct{} { return r.over }

// Dial makes a plain gRPC client, as anybody's, that comes back soon.
func Dial(t testing.TB, addr string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(16<<20)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 10 * time.Millisecond, Multiplier: 1.5, MaxDelay: 100 * time.Millisecond},
			MinConnectTimeout: testkit.Patience,
		}))
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// FreeAddr returns a loopback address that no other test is given until the test ends, nor the two ports below, which a broker uses too.
func FreeAddr(t testing.TB) string {
	t.Helper()
	ports := spawn.NewPorts()
	t.Cleanup(ports.Release)
	first, err := ports.Take(3)
	if err != nil {
		t.Fatal(err)
	}
	return spawn.Loopback(first + 2)
}

// Record keeps what a service logs.
type Record struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (r *Record) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.b.Write(p)
}

func (r *Record) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.b.String()
}

// Tail returns the last bytes of it.
func (r *Record) Tail() string {
	const most = 1 << 15
	s := r.String()
	return s[max(0, len(s)-most):]
}
