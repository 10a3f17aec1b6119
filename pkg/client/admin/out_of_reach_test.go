package admin

import (
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
)

func TestNodesThatAreOutOfReachAreNotCalledDown(t *testing.T) {
	const (
		unknown = "This machine reaches no node of a. Sends may work, but this machine cannot ask the master."
		down    = "mq-0 and mq-1 are down. Sends fail, because the broker group has no master."
	)
	unresolved := client.ErrUnreachable.WithMsg("dial tcp: lookup mq-0: no such host")
	for _, tc := range []struct {
		err            error
		proxyHasMaster bool
		want           string
	}{
		{unresolved, true, unknown},
		{unresolved, false, "This machine reaches no node of a. " +
			"Sends of RocketMQ's clients fail, because no proxy reaches the master."},
		{errSilent, true, unknown},
		{errSilent, false, down},
		{errRefused, true, down},
	} {
		c := newScene(2)
		for i := range 2 {
			c.storages[i].Status, c.storages[i].Err = nil, tc.err
			c.configSyncs[i].Status, c.configSyncs[i].Err = nil, tc.err
			c.proxies[i].Routes[0].HasMaster = tc.proxyHasMaster
		}
		if s := c.status(); s.Healthy() || len(s.Problems) != 1 || s.Problems[0].Summary != tc.want {
			t.Errorf("%+v: got %+v", tc, s.Problems)
		}
		c.withinProxy = true
		if p := c.status().Problems[0]; strings.Contains(p.Summary+p.Remedy, "machine") {
			t.Errorf("%+v: a proxy blames the caller's machine: %+v", tc, p)
		}
	}
}

func TestAStoppedProxyAmongTheAddressesIsAProblem(t *testing.T) {
	l := twoGroups().withoutProxies().discover(t, "p:8081 a0:1 a1:1", Options{})
	if got := outline(l); got != "cluster [{a [a0:1 a1:1] [a1:2 a0:2]}]" {
		t.Errorf("the layout is %s", got)
	}
	c := newScene(3)
	for running, want := range [][]string{
		{"The proxy p:8081 is down. Sends of RocketMQ's clients fail, because no proxy runs."},
		nil,
	} {
		s := &Status{Brokers: c.status().Brokers, Proxies: c.status().Proxies[:running]}
		s.examineSilentProxies(l.silentProxies)
		s.sumUp()
		if !slices.EqualFunc(s.Problems, want, func(p Problem, summary string) bool { return p.Summary == summary }) {
			t.Errorf("with %d other proxies: %+v", running, s.Problems)
		}
	}
}
