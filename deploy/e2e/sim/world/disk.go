package world

import (
	"errors"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// aside is where a disk keeps the folder that is not mounted.
const aside = "/unmounted"

// diskFaults counts the faults of a service's disk, as they may overlap.
type diskFaults struct {
	full, readOnly int
	unmounted      string // the folder whose content is aside; empty: none

	trap       func() // is called before a change of the disk
	trapBefore int    // the number of that change, counted from 1
}

// beforeDisk is the hook of the process's disk.
func (p *process) beforeDisk(op memfs.Op) memfs.Action {
	if !op.Kind.Mutates() {
		return memfs.Proceed
	}
	p.awaitDisk(op.Kind)
	// A storage first keeps what it truncates.
	if notify := p.service.machine.w.Truncating; notify != nil && strings.Contains(op.Name, "/rollback/") {
		notify()
	}
	trap, refused := p.countChange()
	if trap != nil {
		trap()
	}
	if refused {
		return memfs.FailBefore(syscall.EROFS)
	}
	return memfs.Proceed
}

func (p *process) countChange() (trap func(), refused bool) {
	s := p.service
	defer s.machine.w.lock()()
	if s.process != p {
		return nil, false
	}
	if s.trapBefore--; s.trapBefore == 0 {
		trap = s.trap
	}
	p.mayFail = p.mayFail || s.readOnly > 0
	return trap, s.readOnly > 0
}

// BeforeChange calls f just before the nth next change of the disk, or else after patience, and returns after f. So a
// crash can fall between two steps that take no time. f must not wait.
func (s *Service) BeforeChange(n int, patience time.Duration, f func()) {
	called := make(chan struct{})
	trap := sync.OnceFunc(func() {
		f()
		close(called)
	})
	unlock := s.machine.w.lock()
	s.trap, s.trapBefore = trap, n
	unlock()
	defer time.AfterFunc(patience, trap).Stop()
	<-called
}

// Fill leaves no free byte on the disk, until free is called.
func (s *Service) Fill() (free func()) {
	defer s.machine.w.lock()()
	s.full++
	s.disk.SetQuota(max(s.disk.Used(), 1))
	return func() {
		defer s.machine.w.lock()()
		if s.full--; s.full == 0 {
			s.disk.SetQuota(0)
		}
	}
}

// MakeReadOnly fails every change of the disk, until mend is called.
func (s *Service) MakeReadOnly() (mend func()) {
	defer s.machine.w.lock()()
	s.readOnly++
	return func() {
		defer s.machine.w.lock()()
		s.readOnly--
	}
}

// Unmount leaves Folder or LogFolder empty, as if its disk were not mounted. The service must have no process.
func (s *Service) Unmount(dir string) error {
	defer s.machine.w.lock()()
	s.unmounted = dir
	return errors.Join(durable.MkdirAll(s.disk, dir), s.move(dir, aside), durable.MkdirAll(s.disk, dir))
}

// Remount kills the service, and starts it with the content that Unmount has taken away.
func (s *Service) Remount() error {
	defer s.Kill()()
	defer s.machine.w.lock()()
	dir := s.unmounted
	s.unmounted = ""
	return s.move(aside, dir)
}

// GiveUpUnmounted says that the content which Unmount has taken away does not come back.
func (s *Service) GiveUpUnmounted() {
	defer s.machine.w.lock()()
	s.unmounted = ""
}

// move replaces a folder, durably.
func (s *Service) move(from, to string) error {
	d := s.disk
	return errors.Join(d.RemoveAll(to), d.Rename(from, to), d.SyncDir(path.Dir(from)), d.SyncDir(path.Dir(to)))
}
