package world

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

const (
	// restartPause is how long the supervisor waits after a process has ended by itself.
	restartPause = 5 * time.Second
	// stopPatience is after how long it kills a process that has got SIGTERM, as deploy/config/tandem.service does.
	stopPatience = 60 * time.Second
)

var errNoStop = errors.New("it has not stopped after SIGTERM, and is killed")

// Service is a program on a machine, with its disk.
type Service struct {
	// Name joins the machine's name and the program's name, as in a0/storage.
	Name string

	machine  *Machine
	program  program
	syncTime time.Duration
	released chan struct{} // wakes the supervisor

	holds   int      // faults that keep it from starting
	process *process // nil: none runs
	disk    *memfs.FS
	diskFaults
	holdUps
}

// process is one run of a service.
type process struct {
	service    *Service
	sockets    *simnet.Sockets
	goroutines replay.Process
	disk       *testkit.SlowDisk // nil without Options.Overload
	startedAt  time.Time
	terminate  context.CancelFunc
	gone       chan struct{} // is closed when it has exited, or was killed

	freezes     int
	signalled   bool // it has got SIGTERM
	mayStopLate bool // it was frozen, or its disk was slow
	mayFail     bool // its disk has given it a reason
	exited      bool // it has ended by itself; may be read once gone is closed
}

// supervise keeps the service running while no fault holds it back.
func (s *Service) supervise(ctx context.Context) {
	defer func() { s.Kill() }() // for good
	for ctx.Err() == nil {
		p := s.start(ctx)
		if p == nil {
			select {
			case <-s.released:
			case <-ctx.Done():
			}
			continue
		}
		select {
		case <-p.gone:
			if p.exited {
				backoff.Sleep(ctx, restartPause)
			}
		case <-ctx.Done():
		}
	}
}

// start returns nil while the service is held back.
func (s *Service) start(ctx context.Context) *process {
	m := s.machine
	defer m.w.lock()()
	if s.holds > 0 {
		return nil
	}
	ctx, terminate := context.WithCancel(context.WithoutCancel(ctx))
	p := &process{
		service: s, sockets: m.Host.NewSockets(), terminate: terminate, gone: make(chan struct{}),
		goroutines: replay.NewProcess(), mayFail: s.unmounted == LogFolder, startedAt: time.Now(),
	}
	s.process = p
	p.goroutines.SetClock(int64(m.clockError.Seconds()))
	if m.w.Crowd && slices.Contains(m.w.Proxies, m) {
		p.goroutines.LimitHeap(HeapLimit)
	}
	s.disk.SetHook(p.beforeDisk)
	bootID := fmt.Sprint(m.Name, "-boot-", m.boot, " mount=", m.mount)
	machine := service.Machine{
		Network: network.New(processSockets{aliased{p.sockets, m.alias, m.Host.Addr}, p}), FS: s.disk,
		BootID:    func(string) string { return bootID },
		Addresses: func() []netip.Prefix { return []netip.Prefix{netip.PrefixFrom(m.Host.Addr, 24)} },
	}
	if m.w.Overload {
		p.disk = testkit.NewSlowDisk(s.disk, m.diskRate)
		machine.FS = p.disk
	}
	var spans io.Writer
	if m.w.Spans != nil {
		spans = m.w.Spans.Writer(s.Name)
	}
	m.w.running.Go(func() {
		p.goroutines.Enter()
		machine.Started = time.Now() // by the clock of the process
		err := s.program(ctx, machine, p, spans)
		p.exit(err)
		if errors.Is(err, service.ErrShutdownTimeout) {
			p.abandon()
		}
	})
	return p
}

// exit takes the result of the program.
func (p *process) exit(err error) {
	s, w := p.service, p.service.machine.w
	defer w.lock()()
	if s.process != p {
		return
	}
	p.exited = !p.signalled
	w.Log(s.Name, fmt.Sprint("the process exits; its error: ", err))
	// A process must go on with a full disk, but it cannot save its last state there.
	badStop := err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, syscall.ENOSPC)
	if !p.mayFail && (p.exited || badStop && !p.mayStopLate) {
		w.Failed(s.Name, err)
	}
	s.end()
}

// abandon freezes for good what a stop has left running when its time ran out. A real process takes that with it.
func (p *process) abandon() {
	w := p.service.machine.w
	defer w.lock()()
	w.abandoned = w.abandoned || p.mayStopLate
	p.goroutines.HoldUp(1)
}

// addresses matches what differs between the stack traces of two equal runs.
var addresses = regexp.MustCompile(`0x[0-9a-f]+|goroutine \d+`)

// Write takes a line of the process's log. A panic is a failure, although the process has recovered from it.
func (p *process) Write(line []byte) (int, error) {
	select {
	case <-p.gone:
	default:
		_, withoutTime, _ := strings.Cut(strings.TrimSpace(string(line)), " ")
		w := p.service.machine.w
		if entry, stack, panicked := strings.Cut(withoutTime, " stack="); panicked {
			w.Failed(p.service.Name, errors.New(entry))
			withoutTime = entry + " stack=" + addresses.ReplaceAllString(stack, "")
		}
		w.Log(p.service.Name, withoutTime)
	}
	return len(line), nil
}

// end takes the sockets and the disk from the running process. The sockets go first, so that it cannot confirm what
// the copy of the disk lacks.
func (s *Service) end() {
	p := s.process
	if p == nil {
		return
	}
	p.sockets.Close()
	s.process, s.disk = nil, s.disk.Fork()
	close(p.gone)
	p.goroutines.HoldUp(0)
	p.terminate()
}

// Kill is kill -9. The service starts again when start is called.
func (s *Service) Kill() (start func()) {
	defer s.machine.w.lock()()
	s.end()
	return s.hold()
}

// Terminate sends SIGTERM, and does not wait. The service starts again when it has stopped and start is called.
func (s *Service) Terminate() (start func()) {
	defer s.machine.w.lock()()
	if p := s.process; p != nil {
		p.signalled = true
		p.terminate()
		time.AfterFunc(stopPatience, func() { p.exit(errNoStop) })
	}
	return s.hold()
}

func (s *Service) hold() (release func()) {
	s.holds++
	return func() {
		defer s.machine.w.lock()()
		s.release()
	}
}

func (s *Service) release() {
	s.holds--
	select {
	case s.released <- struct{}{}:
	default:
	}
}

func (s *Service) current() *process {
	defer s.machine.w.lock()()
	return s.process
}

// Uptime returns the age of the service's process, or 0 without one.
func (s *Service) Uptime() time.Duration {
	if p := s.current(); p != nil {
		return time.Since(p.startedAt)
	}
	return 0
}

// Running reports whether the service has a process.
func (s *Service) Running() bool { return s.current() != nil }

// Stopping reports whether the service has a process that has got SIGTERM.
func (s *Service) Stopping() bool {
	defer s.machine.w.lock()()
	return s.process != nil && s.process.signalled
}

// AwaitEnd waits until the present process has ended.
func (s *Service) AwaitEnd() {
	if p := s.current(); p != nil {
		<-p.gone
	}
}
