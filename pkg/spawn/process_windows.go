package spawn

import (
	"errors"
	"os"
	"syscall"
)

// OwnGroup returns nil, because Start fails on Windows.
func OwnGroup(syscall.Signal) *syscall.SysProcAttr { return nil }

func lockShared(*os.File) error { return errors.ErrUnsupported }

func isLocked(*os.File) (bool, error) { return false, nil }
