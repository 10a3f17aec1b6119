package network

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	// fallbackDelay is the head start of a host's address over its next one, as in net.Dialer.
	fallbackDelay = 300 * time.Millisecond
	// answerLife is for how long an answer is as good as a fresh one. DNS caches keep theirs for longer.
	answerLife = 10 * time.Second
)

// dialName connects to the addresses of a host. If a late answer changes them meanwhile, it begins anew.
func (n *Network) dialName(ctx context.Context, host, port string) (net.Conn, error) {
	l := n.names.refresh(host)
	for {
		found, err := l.await(ctx)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
		conn, err := n.dialUntilOutdated(ctx, l, found.ips, port)
		switch {
		case err == nil:
			return conn, nil
		case l.outdates(found.ips):
			continue
		case time.Since(found.at) < answerLife, l.hasEnded() && l.err == nil:
			return nil, err
		}
		// The host may have moved, so a refusal does not show that it is down. The caller is still told at once, so that
		// it can turn to another node.
		doubt := l.failure()
		doubt.Err += fmt.Sprintf(", and the last known address %s takes no connection", found.ips[0])
		doubt.UnwrapErr = ctx.Err()
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: doubt}
	}
}

// outdates reports whether the lookup has ended with other addresses than these.
func (l *lookup) outdates(ips []netip.Addr) bool {
	isNew := func(ip netip.Addr) bool { return !slices.Contains(ips, ip) }
	return l.hasEnded() && (len(l.result.ips) != len(ips) || slices.ContainsFunc(l.result.ips, isNew))
}

func (n *Network) dialUntilOutdated(ctx context.Context, l *lookup, ips []netip.Addr, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		if l.endsWithin(ctx, lookupTimeout) && l.outdates(ips) {
			cancel()
		}
	}()
	return n.dialAny(ctx, ips, port)
}

// dialAny returns the first connection to one of the addresses, or the first address's error. It tries the next
// address when one has failed or is slow.
func (n *Network) dialAny(ctx context.Context, ips []netip.Addr, port string) (net.Conn, error) {
	first := net.JoinHostPort(ips[0].String(), port)
	if len(ips) == 1 {
		return n.sockets.Dial(ctx, "tcp", first)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	fallback := make(chan net.Conn, 1)
	dialOthers := func() {
		conn, err := n.dialAny(ctx, ips[1:], port)
		if err == nil {
			fallback <- conn
			cancel()
		}
		close(fallback)
	}
	headStart := time.AfterFunc(fallbackDelay, dialOthers)
	conn, err := n.sockets.Dial(ctx, "tcp", first)
	if err == nil {
		cancel()
	}
	if headStart.Stop() {
		if ctx.Err() != nil {
			return conn, err
		}
		dialOthers()
	}
	other, connected := <-fallback
	if connected && err != nil {
		return other, nil
	}
	if connected {
		_ = other.Close() // Nothing was sent.
	}
	return conn, err
}

// inDialOrder keeps the resolver's order, but gives the second place to the other IP version, in case one is broken.
func inDialOrder(found []netip.Addr) []netip.Addr {
	ips := make([]netip.Addr, len(found))
	for i, ip := range found {
		ips[i] = ip.Unmap()
	}
	if i := slices.IndexFunc(ips, func(ip netip.Addr) bool { return ip.Is4() != ips[0].Is4() }); i > 1 {
		ips[1], ips[i] = ips[i], ips[1]
	}
	return ips
}
