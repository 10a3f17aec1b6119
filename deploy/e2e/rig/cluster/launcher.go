package cluster

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// Patience is the usual bound of a wait. Only what hangs should reach it.
const Patience = 2 * time.Minute

// Launcher owns what runs in one scene. One goroutine directs it.
type Launcher struct {
	Bin, Dir string        // of the binaries; of logs and data
	Form     Form          // of the nodes that are made from now on
	Broker   string        // brokerName of all nodes
	Common   []string      // settings of all processes of nodes, such as shutdownTimeout
	Patience time.Duration // of Await

	security  Security
	root      root
	nodes     []*Node
	ports     *spawn.Ports
	processes []*faults.Process
	links     []*faults.Link
	served    sync.WaitGroup
	closers   []func() error
}

// NewLauncher returns a launcher of separate services. The folder dir is made at the first start.
func NewLauncher(bin, dir string) *Launcher {
	return &Launcher{Bin: bin, Dir: dir, Broker: "broker-a", Patience: Patience, ports: spawn.NewPorts()}
}

// Addr returns an address that is reserved until Close. It panics if no port is free, as no harness can go on then.
func (l *Launcher) Addr() string {
	port, err := l.ports.Take(1)
	if err != nil {
		panic(err)
	}
	return spawn.Loopback(port)
}

// Process returns a process of a program, with a debug port and the log NAME.log. It is not started.
func (l *Launcher) Process(program, name string, settings ...string) *faults.Process {
	p := &faults.Process{
		Name: name, Bin: filepath.Join(l.Bin, program), Log: filepath.Join(l.Dir, name+".log"),
		Debug: l.Addr(), Settings: settings,
	}
	l.processes = append(l.processes, p)
	return p
}

// Link returns a link that passes connections on to the targets in turn.
func (l *Launcher) Link(targets ...string) (*faults.Link, error) {
	link, err := faults.NewLink(0, targets...)
	if err == nil {
		l.links = append(l.links, link)
		l.served.Go(link.Run)
	}
	return link, err
}

// Mesh has a link from each node to each other one, by their numbers.
type Mesh map[[2]int]*faults.Link

// Mesh links the nodes at these addresses.
func (l *Launcher) Mesh(addrs []string) (m Mesh, err error) {
	m = Mesh{}
	for from := range addrs {
		for to, addr := range addrs {
			if from != to && err == nil {
				m[[2]int{from, to}], err = l.Link(addr)
			}
		}
	}
	return m, err
}

// From returns the addresses as a node has to dial them. Its own stays as it is.
func (m Mesh) From(node int, addrs []string) []string {
	addrs = slices.Clone(addrs)
	for pair, link := range m {
		if pair[0] == node {
			addrs[pair[1]] = link.Addr()
		}
	}
	return addrs
}

// Dial returns a connection that finds a process again soon after its start.
func (l *Launcher) Dial(addr string) (*grpc.ClientConn, error) {
	o := l.ClientOptions()
	soon := grpcx.ClientOptions{
		TLS: o.TLS, Credentials: o.Credentials, MinBackoff: 20 * time.Millisecond, MaxBackoff: 100 * time.Millisecond,
	}
	conn, err := grpcx.Dial(addr, soon)
	if err == nil {
		l.closers = append(l.closers, conn.Close)
	}
	return conn, err
}

// Mount makes dir a disk of so many bytes. The error is faults.ErrNoDisk where that is not allowed.
func (l *Launcher) Mount(dir string, size int64) (*faults.Disk, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	disk, err := faults.MountDisk(dir, size)
	if err == nil {
		l.closers = append(l.closers, disk.Close)
	}
	return disk, err
}

// Heal heals all links and lets all processes run: the frozen ones go on, and the others are started.
func (l *Launcher) Heal() error {
	for _, link := range l.links {
		link.Heal()
	}
	return faults.Resume(l.processes...)
}

// Deaths reports the processes that have ended by themselves.
func (l *Launcher) Deaths() (err error) {
	for _, p := range l.processes {
		err = errors.Join(err, p.Death())
	}
	return err
}

// Await asks until ok says yes. A process that has ended by itself ends the wait.
func (l *Launcher) Await(ctx context.Context, what string, ok func() bool) error {
	var died error
	err := wait.Limit{Patience: l.Patience, Pause: 20 * time.Millisecond}.Until(ctx, what, func() bool {
		died = l.Deaths()
		return died != nil || ok()
	})
	return cmp.Or(died, err)
}

// Stop ends all processes as an operator does.
func (l *Launcher) Stop() error { return faults.Terminate(l.Patience, l.processes...) }

// Close kills all processes and releases the rest. The files stay. It may be called again.
func (l *Launcher) Close() (err error) {
	faults.Kill(l.processes...)
	for _, link := range l.links {
		link.Close()
	}
	l.served.Wait()
	for _, closer := range l.closers {
		err = errors.Join(err, closer())
	}
	l.links, l.closers = nil, nil
	l.ports.Release()
	return err
}
