package main

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
)

// counter forwards connections and counts what goes through.
type counter struct {
	ln     net.Listener
	bytes  atomic.Int64
	copies sync.WaitGroup
}

// start opens the port. The end of the scope waits for the connections, so their ends must be gone by then.
func (c *counter) start(ctx context.Context, in *scope) {
	in.atEnd(func() error { c.copies.Wait(); return nil })
	c.ln = listen(ctx, in)
}

// forwardTo begins to forward to an address.
func (c *counter) forwardTo(ctx context.Context, to string) {
	c.copies.Go(func() {
		for in, err := c.ln.Accept(); err == nil; in, err = c.ln.Accept() {
			out, err := new(net.Dialer).DialContext(ctx, "tcp", to)
			if err != nil {
				_ = in.Close() // who dialled sees it
				continue
			}
			c.copies.Go(func() { c.forward(in, out) })
			c.copies.Go(func() { c.forward(out, in) })
		}
	})
}

// forward ends both when one ends.
func (c *counter) forward(from, to net.Conn) {
	defer from.Close() //nolint:errcheck // what it has read is through
	defer to.Close()   //nolint:errcheck // the other one has ended
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		c.bytes.Add(int64(n))
		if err != nil {
			return
		}
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}
