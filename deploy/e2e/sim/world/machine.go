package world

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// Machine has an address and services. Each service has a disk of its own.
type Machine struct {
	Name string
	// Host is changed by Replace and MoveTo, so only the goroutine that calls those may read it.
	Host *simnet.Host
	// Services begin with the one that has the storage, if there is one.
	Services []*Service

	w       *World
	boot    int
	mount   int // counts how often its file systems were mounted anew within a boot
	outages int // losses of power that are not over
	// withoutArchive says that its configuration lacks the keys of the archive.
	withoutArchive bool
	// clockError is how far its wall clock is ahead.
	clockError time.Duration
	// syncTime is the least time of a sync on its disks.
	syncTime time.Duration
	// diskRate is the bytes a second that each of its disks writes; 0: there is no limit.
	diskRate int64
	// alias is another machine's address that leads to this machine when its own processes dial it. It may be zero.
	alias netip.Addr
	// stale is the former address to which its name still leads. It is zero while the name is correct.
	stale netip.Addr
}

func (w *World) newMachine(name string) *Machine {
	m := &Machine{Name: name, Host: w.Net.NewHost(), w: w}
	w.Machines = append(w.Machines, m)
	return m
}

// install adds a service. Each of its processes is configured with the addresses that the machines have at its start.
func (m *Machine) install(name string, configure func() program) {
	m.Services = append(m.Services, &Service{
		Name: m.Name + "/" + name, machine: m, released: make(chan struct{}, 1), disk: newDisk(),
		program: func(ctx context.Context, on service.Machine, log, spans io.Writer) error {
			return configure()(ctx, on, log, spans)
		},
	})
}

func newDisk() *memfs.FS { return withClusterKey(memfs.New()) }

func withClusterKey(disk *memfs.FS) *memfs.FS {
	_ = durable.WriteFile(disk, keyFile, []byte(ClusterKey)) // a new disk has no fault
	return disk
}

// Address returns the machine's address with a port, as configurations have it.
func (m *Machine) Address(port uint16) string {
	if m.w.Named {
		return fmt.Sprint(m.Name, ":", port)
	}
	return netip.AddrPortFrom(m.IP(), port).String()
}

// IP returns the machine's present IP address.
func (m *Machine) IP() netip.Addr {
	defer m.w.lock()()
	return m.Host.Addr
}

// Replace gives a machine that has no power a new address and new disks. The old address stays silent for good.
func (m *Machine) Replace() {
	m.Erase()
	defer m.w.lock()()
	m.Host = m.w.Net.NewHost()
}

// Erase gives new disks to a machine on which no process runs.
func (m *Machine) Erase() {
	defer m.w.lock()()
	for _, s := range m.Services {
		s.disk = newDisk()
	}
}

// OmitArchive says whether the machine's configuration lacks the archive. Its processes read that when they start.
func (m *Machine) OmitArchive(omit bool) {
	defer m.w.lock()()
	m.withoutArchive = omit
}

func (m *Machine) omitsArchive() bool {
	defer m.w.lock()()
	return m.withoutArchive
}

// SetClock makes the wall clock jump, so that it is ahead by whole seconds. It needs the runtime of package replay.
func (m *Machine) SetClock(ahead time.Duration) {
	defer m.w.lock()()
	m.clockError = ahead
	for _, s := range m.Services {
		if s.process != nil {
			s.process.goroutines.SetClock(int64(ahead.Seconds()))
		}
	}
}

// PowerOff ends all processes without a word to their peers, and leaves on the disks what keep says. The machine boots
// again when on is called.
func (m *Machine) PowerOff(keep memfs.Keep) (on func()) {
	defer m.w.lock()()
	m.outages++
	m.boot++
	m.Host.PowerOff()
	for _, s := range m.Services {
		s.holds++
		s.end()
		s.disk = s.disk.CrashClone(keep)
	}
	return func() {
		defer m.w.lock()()
		if m.outages--; m.outages == 0 {
			m.Host.PowerOn()
		}
		for _, s := range m.Services {
			s.release()
		}
	}
}

// Remount kills all processes, and leaves on the disks what keep says, as when their file systems shut down and are
// mounted again without a reboot. The services start when start is called.
func (m *Machine) Remount(keep memfs.Keep) (start func()) {
	defer m.w.lock()()
	m.mount++
	for _, s := range m.Services {
		s.holds++
		s.end()
		s.disk = s.disk.CrashClone(keep)
	}
	return func() {
		defer m.w.lock()()
		for _, s := range m.Services {
			s.release()
		}
	}
}
