package rights

import (
	"errors"
	"net/netip"
	"testing"
)

func TestListShowsAnonymousOnlyRoutes(t *testing.T) {
	rules := []Rule{
		{Resource: Topic("*"), Actions: List}, {Resource: Topic("wages"), Actions: All, Deny: true},
	}
	for _, some := range [][]Rule{nil, rules} {
		s := Compile(&Document{Accounts: []Account{{Name: Anonymous, Rules: some}}}, keysOf(NewKey()))
		if id, err := s.WithoutToken(); !errors.Is(err, ErrNoCredentials) {
			t.Errorf("with the rules %v, a caller without credentials is %v: %v", some, id, err)
		}
	}
	id, from := IdentityOf(&Account{Name: Anonymous, Rules: rules}), netip.Addr{}
	for topic, want := range map[string]bool{"orders": true, "%RETRY%billing": true, "wages": false} {
		if d := id.DecideRoute(from, topic); d.Allowed != want || d.Action != List {
			t.Errorf("the route of %s: %+v", topic, d)
		}
		if id.Decide(from, All, Topic(topic)).Allowed {
			t.Errorf("List counts as a right on %s", topic)
		}
	}
}
