package app

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// startBehindProxy starts the node as a part of a broker whose proxy stops first, and takes until the end of the test
// for that. stopping is closed when it has begun.
func (n *node) startBehindProxy() (running *servicetest.Running, stopping <-chan struct{}) {
	n.t.Helper()
	cfg := *n.cfg
	testkit.Must(n.t, cfg.Validate())
	cfg.Telemetry.LogWriter = n.log
	n.app = &app{cfg: &cfg, fs: n.fs}
	begun := make(chan struct{})
	proxy := service.Actor{Name: "proxy", Run: func(ctx context.Context) error {
		<-ctx.Done()
		close(begun)
		<-n.t.Context().Done()
		return nil
	}}
	running, err := servicetest.Serve("broker", cfg.Common, func(env *service.Env) ([]service.Actor, error) {
		n.app.env = env.Part("storage", 1)
		actors, err := n.app.build()
		return append(actors, proxy), err
	})
	testkit.Must(n.t, err)
	n.dial()
	n.t.Cleanup(n.hangUp)
	return running, begun
}

func TestAMasterThatIsAboutToEndLeavesItsSlaveInTheRecord(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"SIGTERM": nil, "a read-only disk": syscall.EROFS} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, s := pairOf(newNode(t, 0, witnessOnly).start(), func(c *Config) { c.ShutdownTimeout *= 10 })
			disk := memfs.New()
			m.fs = disk
			s.start()
			running, stopping := m.startBehindProxy()
			m.awaitGroupReason("")
			if want != nil {
				disk.SetHook(func(op memfs.Op) memfs.Action {
					if op.Kind.Mutates() {
						return memfs.FailBefore(want)
					}
					return memfs.Proceed
				})
				if r, err := m.tryPut([]byte("needs the first file")); err == nil {
					t.Errorf("a put on a read-only disk: %v", r)
				}
				testkit.Eventually(t, "the stop of the master", m.app.env.Stopping)
			}
			var stop sync.WaitGroup
			t.Cleanup(stop.Wait)
			stop.Go(func() {
				if err := running.Stop(); !errors.Is(err, want) {
					t.Errorf("the master ends with %v", err)
				}
			})
			<-stopping
			s.halt() // it asks the master to go on alone, and waits for that
			w := m.await("its status", func(*storagev1.StatusResponse) bool { return true }).GetFailover().GetWitness()
			if len(w.GetNodes()) != 2 || w.GetAlone() {
				t.Errorf("the record: %v", w)
			}
		})
	}
}

func TestAnUnfinishedCallDoesNotMakeAStopExceedItsTime(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.ShutdownTimeout = 5900 * time.Millisecond }) // Actors have less than a usual drain.
	n.inMemory()
	n.start().awaitWritable()
	conn := n.conn
	defer conn.Close()
	// The request of this call never arrives, as if its client were frozen.
	_, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true},
		storagev1.StorageAdminService_Status_FullMethodName)
	testkit.Must(t, err)
	n.status() // The server has read the first call when it answers this one.
	n.dial()   // The stop hangs up only the new connection.
	n.halt()
}
