//go:build unix

package spawn

import (
	"errors"
	"os"
	"syscall"
)

// OwnGroup returns the attributes of a child with a process group of its own. On Linux, the child gets the signal when
// its parent dies.
func OwnGroup(atDeath syscall.Signal) *syscall.SysProcAttr {
	attributes := &syscall.SysProcAttr{Setpgid: true}
	setDeathSignal(attributes, atDeath)
	return attributes
}

func lockShared(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_SH) }

func isLocked(f *os.File) (bool, error) {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return true, nil
	}
	return false, err
}
