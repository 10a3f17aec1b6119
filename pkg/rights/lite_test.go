package rights

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

func TestALiteTopicHasTheRightsOfItsParent(t *testing.T) {
	queue := rocketmq.LiteQueue("chat", "a")
	for _, c := range []struct {
		rules string
		anyOf Action
		want  bool
	}{
		{"Sub Topic:chat", Sub, true},
		{"Get Topic:ch*", Sub | Get, true},
		{"Sub Topic:other", Sub, false},
		{"Sub Topic:%LMQ%*", Sub, false},
		{"All Topic:*;deny Sub Topic:chat", Sub, false},
		{"Get Topic:*;deny Sub Topic:chat", Sub | Get, false},
	} {
		id := identity(strings.Split(c.rules, ";")...)
		if d := id.DecideRead(netip.Addr{}, c.anyOf, Message{Topic: queue}); d.Allowed != c.want {
			t.Errorf("with %s, reading gets %+v", c.rules, d)
		}
	}
	if d := identity("Sub Topic:chat").Decide(netip.Addr{}, Update, Topic(queue)); d.Allowed || d.Resource != Topic("chat") {
		t.Errorf("a change without the right gets %+v, want a denial that names the parent", d)
	}
}
