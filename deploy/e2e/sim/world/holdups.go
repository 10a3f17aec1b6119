package world

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// The faults of this file take time from a process. They need the runtime of package replay.

// holdUps counts those faults of a service, as they may overlap.
type holdUps struct {
	slowSync time.Duration // the longest further time of a sync
	hangs    int
	diskBack chan struct{} // is closed when the disk hangs no more
}

// Freeze is SIGSTOP for the present process, and thaw is SIGCONT.
func (s *Service) Freeze() (thaw func()) {
	p := s.current()
	if p == nil {
		return func() {}
	}
	change := func(by int) {
		defer s.machine.w.lock()()
		p.freezes += by
		p.holdUp(0)
	}
	change(1)
	return func() { change(-1) }
}

// Starve makes one wake-up in onceIn of the service's goroutines late by up to most, until ctx ends. A busy machine
// does that.
func (s *Service) Starve(ctx context.Context, onceIn uint64, most time.Duration) {
	release := func(onceIn uint64) {
		defer s.machine.w.lock()()
		if s.process != nil {
			s.process.holdUp(onceIn)
		}
	}
	for backoff.Sleep(ctx, rand.N(most)) {
		release(onceIn)
	}
	release(0)
}

// holdUp lets late goroutines go on, unless the process is frozen. The caller holds the world's lock.
func (p *process) holdUp(onceIn uint64) {
	if p.freezes > 0 {
		onceIn, p.mayStopLate = 1, true
	}
	if p.service.process == p {
		p.goroutines.HoldUp(onceIn)
	}
}

// SetSyncTime makes each sync on the machine's disks take that long, on top of Options.DiskSync. That is no fault.
func (m *Machine) SetSyncTime(d time.Duration) {
	defer m.w.lock()()
	m.syncTime = d
}

// SetDiskRate lets the syncs on each of the machine's disks write so many bytes a second; 0: any number. That is no
// fault. It needs Options.Overload.
func (m *Machine) SetDiskRate(rate int) {
	defer m.w.lock()()
	m.diskRate = int64(rate)
	for _, s := range m.Services {
		if s.process != nil {
			s.process.disk.SetRate(m.diskRate)
		}
	}
}

// SlowDisk makes each sync take up to that much longer, until mend is called.
func (s *Service) SlowDisk(most time.Duration) (mend func()) {
	change := func(by time.Duration) {
		defer s.machine.w.lock()()
		s.slowSync += by
	}
	change(most)
	return func() { change(-most) }
}

// HangDisk makes each change of the disk wait until mend is called.
func (s *Service) HangDisk() (mend func()) {
	defer s.machine.w.lock()()
	if s.hangs++; s.hangs == 1 {
		s.diskBack = make(chan struct{})
	}
	return func() {
		defer s.machine.w.lock()()
		if s.hangs--; s.hangs == 0 {
			close(s.diskBack)
		}
	}
}

// awaitDisk takes the time of a change of the disk. A process that was killed waits no more.
func (p *process) awaitDisk(kind memfs.Kind) {
	s := p.service
	unlock := s.machine.w.lock()
	now, syncTime := s.holdUps, s.machine.syncTime+s.syncTime
	p.mayStopLate = p.mayStopLate || now.hangs > 0 || now.slowSync > 0
	unlock()
	if now.hangs > 0 {
		select {
		case <-now.diskBack:
		case <-p.gone:
		}
	}
	if most := s.machine.w.DiskSync + now.slowSync; most > 0 && isSync(kind) {
		syncTime += rand.N(most)
	}
	if syncTime > 0 && isSync(kind) {
		select {
		case <-time.After(syncTime):
		case <-p.gone:
		}
	}
}

func isSync(kind memfs.Kind) bool { return kind == memfs.KindSync || kind == memfs.KindSyncDir }
