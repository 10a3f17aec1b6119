package app

import (
	"errors"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/tandemlog/tandem/pkg/service"
)

// openListeners opens the ports that serve both protocols: listen, and then externalListen if it is set. It
// replaces the port 0 in c.Listen by the port that the system has chosen.
func openListeners(c *Config, env *service.Env) ([]net.Listener, error) {
	main, err := env.Listen("listen", c.Listen)
	if err != nil {
		return nil, err
	}
	if host, port, _ := net.SplitHostPort(c.Listen); strings.Trim(port, "0") == "" { // Validate has checked the address.
		c.Listen = net.JoinHostPort(host, strconv.Itoa(portOf(main)))
		env.Logger.Info("the system has chosen the port for clients", slog.String("endpoint", c.Listen))
	}
	if c.ExternalListen == "" {
		return []net.Listener{main}, nil
	}
	external, err := env.Listen("externalListen", c.ExternalListen)
	return []net.Listener{main, external}, err
}

// joinListeners returns a listener that accepts the connections of all, and has the address of the first.
func joinListeners(all []net.Listener) net.Listener {
	if len(all) == 1 {
		return all[0]
	}
	return &joinedListener{all: all, accepted: make(chan acceptance), closed: make(chan struct{})}
}

type joinedListener struct {
	all         []net.Listener
	accepted    chan acceptance
	closed      chan struct{}
	start, stop sync.Once
}

// acceptance is the result of one call of Accept.
type acceptance struct {
	conn net.Conn
	err  error
}

func (j *joinedListener) Addr() net.Addr { return j.all[0].Addr() }

func (j *joinedListener) Accept() (net.Conn, error) {
	j.start.Do(func() {
		for _, ln := range j.all {
			go j.forward(ln)
		}
	})
	select {
	case a := <-j.accepted:
		return a.conn, a.err
	case <-j.closed:
		return nil, net.ErrClosed
	}
}

// forward runs until Close. It passes errors on too, because the server decides whether to try again.
func (j *joinedListener) forward(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		select {
		case j.accepted <- acceptance{conn, err}:
		case <-j.closed:
			if err == nil {
				_ = conn.Close() // Nothing was written to it.
			}
			return
		}
	}
}

func (j *joinedListener) Close() (err error) {
	j.stop.Do(func() {
		close(j.closed)
		for _, ln := range j.all {
			err = errors.Join(err, ln.Close())
		}
	})
	return err
}
