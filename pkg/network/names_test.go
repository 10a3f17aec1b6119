package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// The machines of fakeDNS, and its two failures.
const (
	up, alsoUp, distant, refusing, silent = "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4", "192.0.2.5"
	upByIPv6                              = "2001:db8::1"
	unknown, broken                       = "unknown", "broken"

	slow = 6 * time.Second
)

// fakeDNS are sockets that give one answer for all names.
type fakeDNS struct {
	Sockets
	mu      sync.Mutex
	delay   time.Duration
	answer  string
	lookups int
}

func (f *fakeDNS) set(delay time.Duration, answer string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.delay, f.answer = delay, answer
}

func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (f *fakeDNS) LookupNetIP(ctx context.Context, _, host string) (ips []netip.Addr, _ error) {
	f.mu.Lock()
	delay, answer := f.delay, f.answer
	f.lookups++
	f.mu.Unlock()
	switch err := wait(ctx, delay); {
	case err != nil:
		return nil, err
	case answer == unknown:
		return nil, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true}
	case answer == broken:
		return nil, &net.DNSError{Name: host, Err: "read: connection refused"}
	}
	for ip := range strings.FieldsSeq(answer) {
		ips = append(ips, netip.MustParseAddr(ip))
	}
	return ips, nil
}

type connTo struct {
	net.Conn
	ip string
}

func (*fakeDNS) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	ip := netip.MustParseAddrPort(addr).Addr().String()
	if err := wait(ctx, map[string]time.Duration{distant: time.Second, silent: time.Hour}[ip]); err != nil {
		return nil, err
	}
	if ip == refusing {
		return nil, syscall.ECONNREFUSED
	}
	return connTo{ip: ip}, nil
}

func withDNS(t *testing.T, f func(*testing.T, *fakeDNS, *Network)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		dns := &fakeDNS{}
		f(t, dns, New(dns))
		<-time.After(lookupTimeout)
	})
}

// expectDial dials mq-0, and compares the time and the IP address or the end of the error.
func expectDial(t *testing.T, n *Network, timeout time.Duration, want string, wantTime time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	began := time.Now()
	conn, err := n.Dial(ctx, "tcp", "mq-0:1")
	got := fmt.Sprint(err)
	if err == nil {
		got = conn.(connTo).ip
	}
	if !strings.HasSuffix(got, want) || time.Since(began) != wantTime ||
		errors.Is(err, syscall.ECONNREFUSED) != (want == "refused") {
		t.Errorf("got %q after %v, want %q after %v", got, time.Since(began), want, wantTime)
	}
}

func TestWhereADialLeads(t *testing.T) {
	const doubt = ", and the last known address " + refusing + " takes no connection"
	for name, c := range map[string]struct {
		before, now string
		delay       time.Duration
		want        string
		wantTime    time.Duration
	}{
		"a fresh answer wins":              {up, alsoUp, time.Millisecond, alsoUp, time.Millisecond},
		"a name that is gone":              {up, unknown, 0, "no such host", 0},
		"a slow lookup":                    {up, alsoUp, slow, up, freshWait},
		"a failed lookup":                  {up, broken, 0, up, 0},
		"a failed lookup without a memory": {unknown, broken, 0, "dial tcp: lookup mq-0: DNS has failed", 0},
		"a late answer ends an attempt":    {silent, up, slow, up, slow},
		"the same answer does not":         {distant, distant, time.Second / 2, distant, freshWait + time.Second},
		"all last addresses serve":         {refusing + " " + silent + " " + up, up, slow, up, freshWait + fallbackDelay},
		"a slow first address":             {up, distant + " " + silent, 0, distant, time.Second},
		"the other IP version is second":   {up, silent + " " + distant + " " + upByIPv6, 0, upByIPv6, fallbackDelay},
		"a refusal at a fresh address":     {up, refusing, 0, "refused", 0},
		"a refusal at an old address":      {refusing, up, slow, "DNS has not answered" + doubt, freshWait},
		"a refusal during an outage":       {refusing, broken, 0, "DNS has failed" + doubt, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withDNS(t, func(t *testing.T, dns *fakeDNS, n *Network) {
				dns.set(0, c.before)
				n.Prefetch("mq-0:2")
				<-time.After(time.Hour)
				dns.set(c.delay, c.now)
				expectDial(t, n, time.Minute, c.want, c.wantTime)
			})
		})
	}
}

func TestALookupOutlivesItsDial(t *testing.T) {
	for answer, want := range map[string]string{up: up, refusing: "refused"} {
		withDNS(t, func(t *testing.T, dns *fakeDNS, n *Network) {
			dns.set(slow, answer)
			for range 5 {
				expectDial(t, n, time.Second, "dial tcp: lookup mq-0: DNS has not answered", time.Second)
			}
			<-time.After(2 * time.Second)
			expectDial(t, n, time.Second, want, freshWait)
			if synctest.Wait(); dns.lookups != 2 {
				t.Errorf("the dials have made %d lookups", dns.lookups)
			}
		})
	}
}

func TestOnlyTheFirstLookupsAreAwaited(t *testing.T) {
	for delay, want := range map[time.Duration]time.Duration{slow: slow, 20 * time.Second: firstWait} {
		withDNS(t, func(t *testing.T, dns *fakeDNS, n *Network) {
			dns.set(delay, up)
			began := time.Now()
			for range 2 {
				err := n.AwaitNames(t.Context(), "mq-0:1", "mq-1:1", up+":1", "")
				if _, isDNS := errors.AsType[*net.DNSError](err); time.Since(began) != want || isDNS != (delay > want) {
					t.Errorf("with lookups of %v, the wait ends after %v with %v", delay, time.Since(began), err)
				}
			}
		})
	}
}

func TestTheOldestNameMakesRoom(t *testing.T) {
	withDNS(t, func(t *testing.T, dns *fakeDNS, n *Network) {
		dns.set(time.Millisecond, up)
		for i := range maxNames + 1 {
			n.LookUp(t.Context(), fmt.Sprint("mq-", i))
		}
		if all := n.names.newest; len(all) != maxNames || all["mq-0"] != nil {
			t.Errorf("%d names are kept, and the oldest is %v", len(all), all["mq-0"])
		}
	})
}

func TestAFailingSearchDomainIsNoUnknownName(t *testing.T) {
	for _, c := range []struct {
		lenient, strict  string
		found, isUnknown bool
	}{{unknown, broken, false, false}, {unknown, unknown, false, true}, {up, broken, true, false}} {
		ips, err := lookUpTwice(t.Context(), &fakeDNS{answer: c.lenient}, &fakeDNS{answer: c.strict}, "ip", "mq-0")
		if (len(ips) > 0) != c.found || isUnknownName(err) != c.isUnknown {
			t.Errorf("%+v gives %v, %v", c, ips, err)
		}
	}
}
