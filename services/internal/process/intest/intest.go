package intest

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/version"
)

const (
	// startTimeout is long, because the machines that run tests are often overloaded.
	startTimeout = time.Minute
	pollInterval = 5 * time.Millisecond
)

// Service is a service that a test runs.
type Service struct {
	// Name is the name of the service's program.
	Name string
	// Config is a part of the configuration that Build uses.
	Config *service.Common
	// Build makes the service's actors.
	Build func(context.Context, *service.Env) ([]service.Actor, error)
	// Prepare is called before the service must be ready, and again while the service is unavailable. It may be nil.
	Prepare func(context.Context) error
}

// Ports reserves n consecutive loopback ports until the test ends, and returns the first one.
func Ports(t testing.TB, n int) int {
	t.Helper()
	ports := spawn.NewPorts()
	t.Cleanup(ports.Release)
	first, err := ports.Take(n)
	if err != nil {
		t.Fatal("no free ports: " + err.Error())
	}
	return first
}

// Start returns when the service is ready. The service stops when the test ends, and prints its log if the test has
// failed.
func (s Service) Start(t testing.TB) {
	t.Helper()
	log := &sharedBuffer{}
	s.Config.Telemetry.LogWriter = log
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the log of the " + s.Name + ":\n" + log.String())
		}
	})
	stop, err := s.run()
	if err != nil {
		t.Fatal(s.Name + "test: the " + s.Name + " does not start: " + service.Explain(err))
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(s.Name + "test: the " + s.Name + " has failed: " + service.Explain(err))
		}
	})
}

// run returns when the service is ready. After an error, nothing runs.
func (s Service) run() (stop func() error, _ error) {
	ctx, cancel := context.WithCancel(context.Background())
	observer, err := telemetry.Open(ctx, "tandem-"+s.Name, version.Number, s.Config.Telemetry)
	if err != nil {
		cancel()
		return nil, err
	}
	env := &service.Env{
		Telemetry: observer, Name: s.Name, Version: version.Number, Budget: s.Config.ShutdownTimeout,
		Machine: service.ThisMachine(),
	}
	ended := make(chan error, 1)
	go func() {
		defer cancel()
		ended <- service.Serve(ctx, env, func(ctx context.Context) ([]service.Actor, error) { return s.Build(ctx, env) })
	}()
	stop = func() error {
		cancel()
		return <-ended
	}
	if notReady := s.awaitReady(ctx, env); notReady != nil {
		if failure := stop(); failure != nil {
			return nil, failure
		}
		return nil, fmt.Errorf("it has not become ready: %w", notReady)
	}
	return stop, nil
}

func (s Service) awaitReady(ctx context.Context, env *service.Env) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for s.Prepare != nil {
		err := s.Prepare(ctx)
		if err == nil {
			break
		}
		if errdefs.ClassOf(err) != errdefs.Unavailable || !backoff.Sleep(ctx, pollInterval) {
			return err
		}
	}
	for {
		if err := env.Ready(ctx); err == nil || !backoff.Sleep(ctx, pollInterval) {
			return err
		}
	}
}

// sharedBuffer is a buffer for several goroutines.
type sharedBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

func (b *sharedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(p)
}

func (b *sharedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}
