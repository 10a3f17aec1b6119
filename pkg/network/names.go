package network

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// freshWait is how long a lookup is waited for if the name's last addresses are known.
	freshWait = 50 * time.Millisecond
	// firstWait is how long AwaitNames waits. A resolver asks its second DNS server after 5 s.
	firstWait = 7 * time.Second
	// lookupTimeout ends a lookup that the resolver's own timeouts have not ended.
	lookupTimeout = time.Minute
	// maxNames bounds the names of a process. The name that was used least recently makes room.
	maxNames = 4096
)

// resolver is the part of net.Resolver that Sockets may have.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// nameTable runs the lookups of a process, one at a time for each name, and remembers their answers.
type nameTable struct {
	resolver resolver // If it is nil, the sockets resolve names when they dial.

	mu     sync.Mutex
	newest map[string]*lookup // by host name
}

// answer is what a lookup has found. The zero value stands for no answer.
type answer struct {
	ips []netip.Addr
	at  time.Time
}

// lookup is one question to the resolver.
type lookup struct {
	host     string
	began    time.Time
	isFirst  bool
	previous answer
	cancel   context.CancelFunc

	done   chan struct{} // is closed when the following fields are set
	result answer        // It is the previous answer if DNS has failed.
	err    error
	ended  time.Time
}

// LookUp returns the IP addresses at which Dial would try a host. It fails with errors.ErrUnsupported if the sockets
// resolve names only when they dial.
func (n *Network) LookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	names := &n.orSystem().names
	if names.resolver == nil {
		return nil, errors.ErrUnsupported
	}
	found, err := names.refresh(host).await(ctx)
	return slices.Clone(found.ips), err
}

// Prefetch begins the first lookup of each address's host, so that a later Dial does not depend on DNS.
func (n *Network) Prefetch(addrs ...string) { n.orSystem().names.firstLookups(addrs) }

// AwaitNames waits until the host of each address has been looked up once, with any result. Call it before a timeout
// begins that is too short for a lookup. It returns a *net.DNSError if ctx ends first, or if a lookup is 7 s old.
func (n *Network) AwaitNames(ctx context.Context, addrs ...string) (err error) {
	for _, l := range n.orSystem().names.firstLookups(addrs) {
		if !l.endsWithin(ctx, firstWait) {
			err = l.failure()
		}
	}
	return err
}

// firstLookups returns the lookups of the hosts that have had only one, and starts those that are missing.
func (t *nameTable) firstLookups(addrs []string) (first []*lookup) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, addr := range addrs {
		host, _, isName := t.splitName(addr)
		if !isName {
			continue
		}
		if l := t.newest[host]; l == nil {
			first = append(first, t.start(host))
		} else if l.isFirst {
			first = append(first, l)
		}
	}
	return first
}

// splitName takes an address apart, and reports whether its host is for this table to resolve.
func (t *nameTable) splitName(addr string) (host, port string, isName bool) {
	host, port, _ = net.SplitHostPort(addr) // The sockets refuse a malformed address.
	_, err := netip.ParseAddr(host)
	return host, port, t.resolver != nil && host != "" && err != nil
}

// refresh returns the lookup of a host that is running or has just ended, or else starts one.
func (t *nameTable) refresh(host string) *lookup {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.newest[host]; l != nil && (!l.hasEnded() || time.Since(l.ended) < freshWait) {
		return l
	}
	return t.start(host)
}

// start begins a lookup that belongs to no caller. t.mu is held, and no lookup of the host is running.
func (t *nameTable) start(host string) *lookup {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	l := &lookup{host: host, began: time.Now(), isFirst: true, cancel: cancel, done: make(chan struct{})}
	if last := t.newest[host]; last != nil {
		l.isFirst, l.previous = false, last.result
	} else if len(t.newest) >= maxNames {
		byAge := func(a, b *lookup) int { return a.began.Compare(b.began) }
		oldest := slices.MinFunc(slices.Collect(maps.Values(t.newest)), byAge)
		oldest.cancel()
		delete(t.newest, oldest.host)
	}
	t.newest[host] = l
	go func() {
		defer cancel()
		l.finish(t.resolver.LookupNetIP(ctx, "ip", host))
	}()
	return l
}

func (l *lookup) finish(ips []netip.Addr, err error) {
	defer close(l.done)
	l.ended, l.err = time.Now(), err
	if err == nil {
		l.result = answer{inDialOrder(ips), l.ended}
	} else if !isUnknownName(err) {
		l.result = l.previous
	}
}

// isUnknownName reports whether DNS has answered that a name does not exist.
func isUnknownName(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

func (l *lookup) hasEnded() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// endsWithin waits until the lookup has ended or has reached an age, or until ctx ends.
func (l *lookup) endsWithin(ctx context.Context, age time.Duration) bool {
	ctx, cancel := context.WithDeadline(ctx, l.began.Add(age))
	defer cancel()
	select {
	case <-l.done:
	case <-ctx.Done():
	}
	return l.hasEnded()
}

// await returns the lookup's answer, or the previous answer if DNS is slow or fails.
func (l *lookup) await(ctx context.Context) (answer, error) {
	found, patience := l.previous, freshWait
	if len(found.ips) == 0 {
		patience = lookupTimeout
	}
	if l.endsWithin(ctx, patience) {
		found = l.result
	}
	if len(found.ips) == 0 {
		err := l.failure()
		err.UnwrapErr = ctx.Err()
		return found, err
	}
	return found, nil
}

// failure says why the lookup has no answer. It leaves out the resolver's socket error, because callers would take a
// DNS server's "connection refused" for the host's.
func (l *lookup) failure() *net.DNSError {
	failure := &net.DNSError{Name: l.host, Err: "DNS has not answered", IsTimeout: true}
	if !l.hasEnded() {
		return failure
	}
	if dns, ok := errors.AsType[*net.DNSError](l.err); ok {
		*failure = *dns
	}
	if !failure.IsNotFound {
		failure.Err = "DNS has failed"
	}
	return failure
}
