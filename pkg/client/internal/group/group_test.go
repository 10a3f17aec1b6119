package group

import (
	"errors"
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

var errAway = errdefs.New(errdefs.Unavailable, "UNREACHABLE", "cannot reach the server: away").With("address", "h:1")

func said(addr string, leads bool, term int64, leader string) reply {
	st := &ledgerv1.StatusResponse{Role: ledgerv1.Role_ROLE_FOLLOWER, Term: term, LeaderAddress: leader}
	if leads {
		st.Role = ledgerv1.Role_ROLE_LEADER
	}
	return reply{Node: &Node{Addr: addr}, Status: st}
}

func TestLeaderIsThatOfTheNewestTerm(t *testing.T) {
	for name, tc := range map[string]struct {
		got  []reply
		want string
	}{
		"no node":                    {nil, ""},
		"one leads":                  {[]reply{said("a:1", false, 3, "b:1"), said("b:1", true, 3, "b:1")}, "b:1"},
		"an old leader":              {[]reply{said("a:1", true, 3, "a:1"), said("b:1", true, 4, "b:1")}, "b:1"},
		"a leader that is deposed":   {[]reply{said("a:1", true, 3, "a:1"), said("b:1", false, 4, "")}, ""},
		"in any order":               {[]reply{said("b:1", false, 4, ""), said("a:1", true, 3, "a:1")}, ""},
		"one that does not answer":   {[]reply{{Err: errAway}, said("b:1", true, 4, "b:1")}, "b:1"},
		"a follower of the same one": {[]reply{said("b:1", true, 4, "b:1"), said("a:1", false, 4, "b:1")}, "b:1"},
	} {
		n := leaderOf(tc.got)
		if (n == nil) != (tc.want == "") || n != nil && n.Addr != tc.want {
			t.Errorf("%s: %v, want %q", name, n, tc.want)
		}
	}
}

func TestNamedLeaderIsOneThatWasNotAsked(t *testing.T) {
	asked := []string{"a:1", "b:1"}
	for want, got := range map[string][]reply{
		"":    {said("a:1", false, 3, "b:1"), said("b:1", false, 3, "a:1")},
		"c:1": {said("a:1", false, 3, "c:1"), said("b:1", false, 2, "d:1")},
	} {
		if addr := namedBy(got, asked); addr != want {
			t.Errorf("%q, want %q", addr, want)
		}
	}
	if addr := namedBy([]reply{said("a:1", false, 3, "nonsense"), {Err: errAway}}, asked); addr != "" {
		t.Errorf("%q", addr)
	}
}

func TestNoLeaderSaysWhy(t *testing.T) {
	err := noLeader([]reply{said("b:1", false, 3, ""), {Err: errAway}, said("a:1", false, 3, "")})
	const want = "no node leads the group: a:1 is a follower, b:1 is a follower, h:1 is not reached (away)"
	if !errors.Is(err, ErrNoLeader) || err.Error() != want {
		t.Errorf("%v", err)
	}
	if err := noLeader([]reply{{Err: errAway}}); !errors.Is(err, errAway) {
		t.Errorf("%v", err)
	}
}
