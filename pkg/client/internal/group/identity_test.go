package group

import (
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
)

// of is the answer of a node of a group; an odd id is settled.
func of(addr, name string, id uint64, followers ...string) reply {
	st := &ledgerv1.StatusResponse{Group: name, GroupId: &id, GroupIdSettled: id%2 == 1, Term: 1}
	for _, f := range followers {
		st.Followers = append(st.Followers, &ledgerv1.Follower{Address: f})
	}
	return reply{Node: &Node{Addr: addr}, Status: st}
}

func TestWhichGroupIsMeant(t *testing.T) {
	blank := reply{Node: &Node{Addr: "z"}, Status: &ledgerv1.StatusResponse{Group: "b"}}
	for name, tc := range map[string]struct {
		before *choice
		got    []reply
		want   string // the address of the choice
		others int
		most   bool
	}{
		"no answer":               {nil, []reply{{Err: errAway}, blank}, "", 0, false},
		"one group":               {nil, []reply{of("x", "a", 1), of("y", "a", 1), blank}, "x", 0, true},
		"another name":            {nil, []reply{of("z", "b", 0), of("x", "a", 0), of("y", "a", 0)}, "x", 1, true},
		"another id":              {nil, []reply{of("z", "a", 3), of("x", "a", 1), of("y", "a", 1)}, "x", 1, true},
		"no id beside a settled":  {nil, []reply{of("z", "a", 0), of("x", "a", 1), of("y", "a", 1)}, "x", 1, true},
		"an upgrade":              {nil, []reply{of("x", "a", 0), of("y", "a", 2), of("z", "a", 4)}, "x", 0, true},
		"silent members":          {nil, []reply{of("x", "a", 1, "y", "z"), {Err: errAway}}, "x", 0, true},
		"silent, and no members":  {nil, []reply{of("z", "b", 3, "v", "w"), {Err: errAway}}, "z", 0, false},
		"an earlier choice holds": {&choice{id: 1, settled: true}, []reply{of("y", "a", 3), of("z", "a", 3), of("x", "a", 1)}, "x", 2, false},
	} {
		c := choose(tc.before, []string{"x", "y", "z"}, tc.got)
		if (c == nil) != (tc.want == "") || c != nil && (c.address != tc.want || len(c.others) != tc.others || c.most != tc.most) {
			t.Errorf("%s: %#v", name, c)
		}
	}
}
