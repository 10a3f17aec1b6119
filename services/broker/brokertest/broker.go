package brokertest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/version"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/broker/app"
)

// startTimeout is long, because the machines that run tests are often overloaded.
const startTimeout = time.Minute

// Broker has the addresses of a running broker, as host:port.
type Broker struct {
	// Endpoint is the endpoint of RocketMQ's gRPC clients, the name server of its classic clients, and the address of the
	// admin API.
	Endpoint string
	// Storage is the address for client.Options.
	Storage string
	// ConfigSync is the address for config.Options.
	ConfigSync string
}

// Start starts a broker in this process, and returns when it accepts messages. The broker stops when the test ends. If
// the test has failed, it then prints the broker's log.
//
// Each setting is key=value, as after the flag -set of the program broker.
func Start(t testing.TB, settings ...string) Broker {
	t.Helper()
	config, _, err := service.Load(app.Spec(""), vfs.OS(), "", slices.Concat(testSettings(t), settings)...)
	if err != nil {
		t.Fatal("brokertest: " + service.Explain(err))
	}
	log := &sharedBuffer{}
	config.Telemetry.LogWriter = log
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the log of the broker:\n" + log.String())
		}
	})
	stop, err := run(config)
	if err != nil {
		t.Fatal("brokertest: the broker does not start: " + service.Explain(err))
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error("brokertest: the broker has failed: " + service.Explain(err))
		}
	})
	return Broker{
		Endpoint: config.Proxy.Listen, Storage: config.Storage.Advertise, ConfigSync: config.ConfigSync.Advertise,
	}
}

// testSettings gives a broker its own ports and folder until the test ends.
func testSettings(t testing.TB) []string {
	t.Helper()
	ports := spawn.NewPorts()
	t.Cleanup(ports.Release)
	first, err := ports.Take(4)
	if err != nil {
		t.Fatal("brokertest: " + err.Error())
	}
	return []string{
		"storage.listen=" + spawn.Loopback(first),
		"storage.haListen=" + spawn.Loopback(first+1),
		"configsync.listen=" + spawn.Loopback(first+2),
		"proxy.listen=" + spawn.Loopback(first+3),
		"proxy.classic.vipChannel=false",
		"telemetry.debugListen=",
		"storePathRootDir=" + t.TempDir(),
		"storage.mappedFileSizeCommitLog=16MiB",
		"storage.mappedFileSizeConsumeQueue=200000",
		// No other broker takes the clients over, so the stop need not wait for them.
		"proxy.drainDelay=0s",
		"proxy.classic.drainTimeout=0s",
	}
}

// run returns when the broker is ready. After an error, nothing runs.
func run(config *app.Config) (stop func() error, _ error) {
	ctx, cancel := context.WithCancel(context.Background())
	observer, err := telemetry.Open(ctx, "tandem-broker", version.Number, config.Telemetry)
	if err != nil {
		cancel()
		return nil, err
	}
	env := &service.Env{
		Telemetry: observer, Name: "broker", Version: version.Number, Budget: config.ShutdownTimeout,
		Machine: service.ThisMachine(),
	}
	ended := make(chan error, 1)
	go func() {
		defer cancel()
		ended <- service.Serve(ctx, env, func(ctx context.Context) ([]service.Actor, error) {
			return app.Spec("").Build(ctx, config, env)
		})
	}()
	stop = func() error {
		cancel()
		return <-ended
	}
	if notReady := awaitReady(ctx, env); notReady != nil {
		if failure := stop(); failure != nil {
			return nil, failure
		}
		return nil, fmt.Errorf("it is not ready after %v: %w", startTimeout, notReady)
	}
	return stop, nil
}

func awaitReady(ctx context.Context, env *service.Env) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		if err := env.Ready(ctx); err == nil || !backoff.Sleep(ctx, 5*time.Millisecond) {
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
