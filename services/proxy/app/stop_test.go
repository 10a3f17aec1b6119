package app

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestHowLongAStoppingProxyWaits(t *testing.T) {
	t.Parallel()
	held := holders{connections: 1}
	for name, tc := range map[string]struct {
		first, later holders // The change comes after a second.
		nodeFails    bool
		want         time.Duration
		nodeStops    int
	}{
		"no clients":                  {},
		"the others may name it":      {first: holders{mayBeChosen: true}, later: holders{mayBeChosen: true}, want: newsTime},
		"a client comes late":         {first: holders{mayBeChosen: true}, later: held, want: time.Minute, nodeStops: 1},
		"clients stay":                {first: held, later: held, want: time.Minute, nodeStops: 1},
		"a client of another proxy":   {first: held, later: holders{elsewhere: true}, want: time.Minute, nodeStops: 1},
		"the successor stops as well": {first: held, want: time.Second, nodeStops: 1},
		"the storage has failed":      {first: held, later: held, nodeFails: true, want: checkEvery, nodeStops: 1},
		"no master follows": {
			first: held, later: holders{connections: 1, groupIsDown: true},
			want: time.Second - checkEvery + masterPatience, nodeStops: 1,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, stops := time.Now(), 0
			departure{
				log: slog.New(slog.DiscardHandler), limit: time.Minute,
				stopNode: func() bool { stops++; return !tc.nodeFails },
				look: func(context.Context) holders {
					if time.Since(began) < time.Second {
						return tc.first
					}
					return tc.later
				},
			}.await(t.Context())
			if took := time.Since(began); took != tc.want || stops != tc.nodeStops {
				t.Errorf("%s: it waits %v and stops its node %d times, want %v and %d", name, took, stops, tc.want, tc.nodeStops)
			}
		})
	}
}

func TestSeparateProxiesAgreeAndAStoppingOneServesOn(t *testing.T) {
	t.Parallel()
	own := ownGroup(t)
	byDefault := func(c *Config) { c.Classic.Routes = routesAuto }
	chosen, other := newRigAt(t, own, "NORMAL", byDefault), newRigAt(t, own, "", byDefault)
	other.name = chosen.name
	names := func(r *rig) func(reply) bool {
		return func(a reply) bool { return strings.Contains(string(a.body), `"`+r.cfg.Listen+`"`) }
	}
	first, second := chosen.classic(), other.classic()
	var agreed reply
	first.eventually(105, nil, "", func(a reply) bool {
		second.eventually(105, nil, "", func(b reply) bool { agreed = b; return len(b.body) > 0 })
		return string(a.body) == string(agreed.body)
	})
	if names(other)(agreed) {
		chosen, other, first, second = other, chosen, second, first
	}
	first.put("before")
	stopped := make(chan error, 1)
	go func() { stopped <- chosen.running.Stop() }()
	second.eventually(105, nil, "", names(other))
	first.eventually(105, nil, "", func(a reply) bool {
		return names(other)(a) && strings.Contains(chosen.log.String(), "the proxy serves on")
	})
	first.put("by the old route")
	chosen.must(errors.Join(first.nc.Close(), second.nc.Close(), <-stopped))
}
