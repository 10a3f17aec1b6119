package app

import (
	"net"
	"net/netip"
	"strings"
	"testing"
)

// java432 is the version 4.3.2 of the Java client.
const java432 = 277

func twoBelow(addr string) string {
	at := netip.MustParseAddrPort(addr)
	return netip.AddrPortFrom(at.Addr(), at.Port()-2).String()
}

func (r *rig) askForRoute(version int32) {
	c := r.classic()
	c.header.Version = version
	c.call(0, 105, nil, "")
}

// takeVIPPort listens there as another process would.
func (r *rig) takeVIPPort() net.Listener {
	r.t.Helper()
	ln, err := net.Listen("tcp", twoBelow(r.cfg.Listen))
	r.must(err)
	r.t.Cleanup(func() { ln.Close() })
	return ln
}

func TestTheVIPPortIsOpenedForAnOldClient(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	r.askForRoute(java432)
	r.classicAt(twoBelow(r.cfg.Listen)).put("x")
}

func TestTheVIPPortIsLeftToOtherProcesses(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	r.askForRoute(java497)
	r.takeVIPPort()
	r.askForRoute(java432)
	if log := r.log.Tail(); !strings.Contains(log, "two below") {
		t.Errorf("the taken port is not reported:\n%s", log)
	}

	off := r.twin(func(c *Config) { c.Classic.VIPChannel = false })
	off.askForRoute(java432)
	off.takeVIPPort()
}

func TestCommitsAtTheVIPPortHoldUpNoGroup(t *testing.T) {
	t.Parallel()
	listed := func(c *Config) { c.Classic.Listen = []string{twoBelow(c.Listen)} }
	for _, r := range []*rig{newRig(t, "NORMAL"), newRig(t, "NORMAL", listed)} {
		r.askForRoute(java432)
		first, vip := r.classic().join("TAG", "*"), r.classicAt(twoBelow(r.cfg.Listen))
		first.awaitMembers(first.id)
		vip.commit(0)
		second := r.classic().join("TAG", "*")
		first.eventually(38, nil, "", func(a reply) bool { // the list is never withheld meanwhile
			return strings.Contains(string(first.is(0, a).body), second.id)
		})
	}
}
