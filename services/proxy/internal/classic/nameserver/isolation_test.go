package nameserver

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/classictest"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// newTestConn returns the only connection of a name server, whose broker group may have an advertised address.
func newTestConn(advertised string) (c *Conn) {
	advertise := brokers.Options{Advertise: map[string]string{"": advertised}}
	env := classictest.NewEnvWith(transport.Options{}, advertise, new(route.Broker))
	c = New(Options{}, env, func() []*Conn { return []*Conn{c} }).NewConn(classictest.NewConn(env, nil))
	return c
}

func TestWhichGoClientsGetTheRouteOfAnIsolatedProxy(t *testing.T) {
	const retry = "%RETRY%billing"
	for name, tc := range map[string]struct {
		topic        string
		asks, served []int // seconds since the isolation began
	}{
		"a producer with other name servers": {"orders", []int{-60, 30, 120, 210, 300}, []int{-60}},
		"a producer of two topics":           {"orders", []int{-30, 30, 60, 120, 150, 210, 240}, []int{-30}},
		"a producer that starts":             {"orders", []int{200, 290, 380}, []int{200}},
		"a consumer with other name servers": {retry, []int{30, 120, 210}, []int{30}},
		"a consumer at the last node":        {retry, []int{-60, 30, 72, 102, 132}, []int{-60, 30, 72, 102, 132}},
		"a broadcast at the last node":       {"orders", []int{-60, 30, 60, 90, 120}, []int{-60, 120}},
		"the other name servers fail later":  {retry, []int{30, 120, 150, 180, 210, 240}, []int{30, 240}},
	} {
		g, began := &goRouteHistory{}, time.Now()
		var served []int
		for second := -60; second < 400; second++ {
			checkedAt := began.Add(time.Duration(second) * time.Second)
			now := isolationState{checkedAt, 0 <= second && second < 120, second >= 15}
			if second > 0 && second%30 == 15 && !g.shouldKeepConn(now) {
				g = &goRouteHistory{}
			}
			if slices.Contains(tc.asks, second) && !g.withholdRoute(tc.topic, 1, now) {
				served = append(served, second)
			}
		}
		if !slices.Equal(served, tc.served) {
			t.Errorf("%s gets a route at %v, want %v", name, served, tc.served)
		}
	}
}

func TestWhichGoClientsAreSentToASilentMaster(t *testing.T) {
	early, late := isolationState{time.Now(), true, true}, isolationState{time.Now(), false, true}
	for name, tc := range map[string]struct {
		firstNumber int32
		secondTopic string
		then        isolationState
		want        bool
	}{
		"a producer in its turn":       {500, "refunds", early, true},
		"a producer after two minutes": {500, "orders", late, false},
		"a push consumer":              {500, "%RETRY%billing", early, false},
		"a process that starts":        {3, "refunds", early, false},
	} {
		var g goRouteHistory
		withheld := g.withholdRoute("orders", tc.firstNumber, early) || g.withholdRoute(tc.secondTopic, 600, tc.then)
		if withheld || g.shouldRouteToSilentMaster() != tc.want {
			t.Errorf("%s: withheld %t, sent to the master %t", name, withheld, g.shouldRouteToSilentMaster())
		}
	}
}

func TestOnlyProducersBehindABalancerAreMadeToReconnect(t *testing.T) {
	const send, balancer = 10, "mq:8081"
	for _, tc := range []struct {
		advertised string
		codes      []int32
		running    int
		closed     bool
	}{
		{balancer, []int32{send, wire.Heartbeat}, 0, true},
		{balancer, []int32{send}, 1, false},
		{balancer, []int32{wire.PullMessage, send}, 0, false},
		{balancer, []int32{wire.Heartbeat}, 0, false},
		{"", []int32{send}, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestConn(tc.advertised)
			for range tc.running {
				_, err := c.NewReader().BeginRequest(&transport.Frame{Command: new(frame.Command)}, transport.Traits{})
				testkit.Must(t, err)
			}
			for _, code := range tc.codes {
				c.ObserveRequest(code)
			}
			c.service.ReconnectProducers()
			if synctest.Wait(); c.IsClosed() != tc.closed {
				t.Errorf("%+v: closed is %t", tc, c.IsClosed())
			}
		})
	}
}

func TestWhichJavaClientsGetTheRouteOfAnIsolatedProxy(t *testing.T) {
	type routeUse struct{ routeUsedHere, hasSentMessages, hasPulled bool }
	at := time.Now()
	healthy := isolationState{checkedAt: at}
	early, late := isolationState{at, true, true}, isolationState{at, false, true}
	for name, tc := range map[string]struct {
		askedBefore      string
		use              routeUse
		now              isolationState
		withheld, closed bool
	}{
		"a producer at the master":       {"orders", routeUse{}, early, true, false},
		"a producer that once sent here": {"orders", routeUse{hasSentMessages: true}, early, true, false},
		"a producer after two minutes":   {"orders", routeUse{}, late, false, false},
		"a producer that sends here": {
			"orders", routeUse{routeUsedHere: true, hasSentMessages: true}, early, true, true,
		},
		"a client that starts":          {"", routeUse{routeUsedHere: true}, early, false, false},
		"a consumer at a silent master": {"%RETRY%billing", routeUse{}, early, false, false},
		"a consumer that pulls here":    {"", routeUse{routeUsedHere: true, hasPulled: true}, late, true, true},
		"a consumer of a healthy cluster": {
			"orders", routeUse{routeUsedHere: true, hasPulled: true}, healthy, false, false,
		},
	} {
		c := newTestConn("")
		c.routeState.routeUsedHere.Store(tc.use.routeUsedHere)
		c.routeState.hasSentMessages.Store(tc.use.hasSentMessages)
		c.routeState.hasPulled.Store(tc.use.hasPulled)
		if tc.askedBefore != "" {
			c.withholdJavaRoute(tc.askedBefore, healthy)
		}
		withheld := c.withholdJavaRoute("orders", tc.now)
		closed := c.IsClosed()
		if kept := c.isNeededForJavaRoute(tc.now); withheld != tc.withheld || closed != tc.closed || kept != tc.withheld {
			t.Errorf("%s: withheld %t, closed %t, spared by Reconnect %t", name, withheld, closed, kept)
		}
	}
}

func TestAJavaClientThatKnowsItsNameServerByNameMovesOn(t *testing.T) {
	c := newTestConn("")
	now := isolationState{time.Now(), true, true}
	for _, topic := range []string{"orders", "%RETRY%billing", "orders"} {
		if c.withholdJavaRoute(topic, now) {
			t.Fatalf("a client that starts gets no route of %s", topic)
		}
		c.routeState.recordRoute("")
	}
	if !c.isNeededForJavaRoute(now) {
		t.Error("Reconnect would forget that the client has its routes")
	}
	now.checkedAt = now.checkedAt.Add(30 * time.Second)
	if c.withholdJavaRoute("invoices", now) {
		t.Error("the route of a new topic is withheld")
	}
	if !c.withholdJavaRoute("orders", now) || !c.IsClosed() {
		t.Error("the client stays in its next round")
	}
}
