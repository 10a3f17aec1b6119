package classic

import (
	"testing"
	"time"
)

func TestWhichJavaClientsGetTheRouteOfAnIsolatedProxy(t *testing.T) {
	at := time.Now()
	healthy, early, late := isolation{at: at}, isolation{at, true, true}, isolation{at, false, true}
	for name, tc := range map[string]struct {
		askedBefore      string
		routing          routeState
		now              isolation
		withheld, closed bool
	}{
		"a producer at the master":        {"orders", routeState{}, early, true, false},
		"a producer that once sent here":  {"orders", routeState{hasSent: true}, early, true, false},
		"a producer after two minutes":    {"orders", routeState{}, late, false, false},
		"a producer that sends here":      {"orders", routeState{routeUsed: true, hasSent: true}, early, true, true},
		"a client that starts":            {"", routeState{routeUsed: true}, early, false, false},
		"a consumer at a silent master":   {"%RETRY%billing", routeState{}, early, false, false},
		"a consumer that pulls here":      {"", routeState{routeUsed: true, hasPulled: true}, late, true, true},
		"a consumer of a healthy cluster": {"orders", routeState{routeUsed: true, hasPulled: true}, healthy, false, false},
	} {
		closed := false
		c := &conn{routing: tc.routing, close: func() { closed = true }}
		if tc.askedBefore != "" {
			c.withholdJavaRoute(tc.askedBefore, healthy)
		}
		withheld := c.withholdJavaRoute("orders", tc.now)
		if kept := c.isKeptForJava(tc.now); withheld != tc.withheld || closed != tc.closed || kept != tc.withheld {
			t.Errorf("%s: withheld %t, closed %t, spared by Reconnect %t", name, withheld, closed, kept)
		}
	}
}

func TestAJavaClientThatKnowsItsNameServerByNameMovesOn(t *testing.T) {
	closed := false
	c := &conn{close: func() { closed = true }}
	now := isolation{time.Now(), true, true}
	for _, topic := range []string{"orders", "%RETRY%billing", "orders"} {
		if c.withholdJavaRoute(topic, now) {
			t.Fatalf("a client that starts gets no route of %s", topic)
		}
		c.routing.recordRoute("")
	}
	if !c.isKeptForJava(now) {
		t.Error("Reconnect would forget that the client has its routes")
	}
	now.at = now.at.Add(30 * time.Second)
	if c.withholdJavaRoute("invoices", now) {
		t.Error("the route of a new topic is withheld")
	}
	if !c.withholdJavaRoute("orders", now) || !closed {
		t.Error("the client stays in its next round")
	}
}
