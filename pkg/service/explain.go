package service

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrListen says that an address cannot be had; field and address name it.
var ErrListen = errdefs.New(errdefs.Unavailable, "LISTEN", "cannot listen")

// Listen listens on the TCP address that a configuration key names. Whoever serves the listener closes it; when Build fails, Env does.
// The error says why not and what to do.
func (e *Env) Listen(key, addr string) (net.Listener, error) {
	ln, err := e.Machine.Network.Listen(addr)
	// A process that was just killed, or a child between fork and exec, holds the port for a moment longer.
	for tries := 0; errors.Is(err, syscall.EADDRINUSE) && tries < 25; tries++ {
		<-time.After(20 * time.Millisecond)
		ln, err = e.Machine.Network.Listen(addr)
	}
	if err != nil {
		return nil, ErrListen.WithField(key).With("address", addr).Wrap(err).WithRemedy("%s", systemRemedy(err))
	}
	e.Defer(key, func(error) error {
		if err := ln.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			return err
		}
		return nil
	})
	return ln, nil
}

// Explain returns err on one line, with a remedy for the usual failures of the system where it names none.
func Explain(err error) string {
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	if e := errdefs.As(err); e != nil && e.Remedy != "" {
		return text
	}
	if r := systemRemedy(err); r != "" {
		text += "; " + r
	}
	return text
}

func systemRemedy(err error) string {
	var op *net.OpError
	var dns *net.DNSError
	var addr *net.AddrError
	network := errors.As(err, &op)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return "another process has this port: stop it, or choose another"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "this machine has no such address: use one of its own, or 0.0.0.0 for all"
	case network && errors.Is(err, os.ErrPermission):
		return "ports below 1024 need privileges: choose a higher one"
	case errors.As(err, &dns):
		return "check the host's name"
	case errors.As(err, &addr):
		return "write host:port, for example 127.0.0.1:10911"
	case errors.Is(err, os.ErrPermission):
		return fmt.Sprintf("let user id %d read and write it, or choose another place", os.Getuid())
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "free some space on this disk, or choose another place"
	case errors.Is(err, syscall.EROFS):
		return "the file system is read-only: choose another place"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return "raise the limit of open files (ulimit -n)"
	case errors.Is(err, syscall.ENOTDIR):
		return "a part of the path is a file: choose another place"
	case errors.Is(err, fs.ErrNotExist):
		return "check the path"
	}
	return ""
}
