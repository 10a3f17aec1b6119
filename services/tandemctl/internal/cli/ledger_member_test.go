package cli

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// changingLedger is a leader that takes every change of members, and notes their order.
type changingLedger struct {
	*clienttest.LedgerNode

	mu      sync.Mutex
	members []*ledgerv1.Member
	silent  string
	changes []string
}

func (l *changingLedger) ListMembers(context.Context, *ledgerv1.ListMembersRequest) (*ledger.Members, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := &ledger.Members{MembersIndex: int64(len(l.changes)), CommittedIndex: 100}
	for _, m := range l.members {
		p := &ledgerv1.MemberProgress{Member: m, Leader: m.GetId() == "n0", MatchIndex: 40}
		if m.GetId() != l.silent {
			p.Answers, p.CaughtUp, p.MatchIndex = true, true, 100
		}
		list.Members = append(list.Members, p)
	}
	return list, nil
}

func (l *changingLedger) ChangeMembers(_ context.Context, c *ledger.Change) (*ledger.Changed, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.GetMembersIndex() != int64(len(l.changes)) {
		return nil, ledger.ErrMembersChanged
	}
	l.changes = append(l.changes, strings.TrimPrefix(c.GetKind().String(), "CHANGE_KIND_")+" "+c.GetId())
	l.members = slices.DeleteFunc(l.members, func(m *ledgerv1.Member) bool { return m.GetId() == c.GetId() })
	if c.GetKind() != ledger.RemoveMember {
		l.members = append(l.members, &ledgerv1.Member{Id: c.GetId(), Address: "d:1", Voter: c.GetKind() != ledger.AddMember})
	}
	return &ledger.Changed{MembersIndex: int64(len(l.changes))}, nil
}

func startChangingLedger(t *testing.T, silent string) (*changingLedger, string) {
	t.Helper()
	l := &changingLedger{LedgerNode: clienttest.StartLedger(t, 1).Nodes[0], silent: silent, members: []*ledgerv1.Member{
		{Id: "n0", Address: "a:1", Voter: true}, {Id: "n1", Address: "b:1", Voter: true}, {Id: "n2", Address: "c:1", Voter: true},
	}}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	ledgerv1.RegisterLedgerAdminServiceServer(server, l)
	go server.Serve(ln)
	t.Cleanup(server.Stop)
	return l, ln.Addr().String()
}

func TestLedgerMember(t *testing.T) {
	for _, tc := range []struct {
		silent, commands string // those before the last one must succeed
		code             int
		says, changes    string
	}{
		{"n2", "list", exitOK, "n1  b:1      voter   0    caught up\nn2  c:1      voter   60   silent", ""},
		{"", "add n3", exitUsage, "the usage is `ledger member add ID ADDRESS`", ""},
		{"", "remove n1", exitFailed, "Remove n1 (b:1) from the group?", ""},
		{"", "remove n7 -y", exitFailed, "no member has this id", ""},
		{"", "replace n1 n1 d:1 -y", exitUsage, "needs another id", ""},
		{"", "replace n7 n3 d:1 -y", exitFailed, "no member has this id", ""},
		{"", "update n1 d:1", exitOK, "n1 has its new address", "UPDATE n1"},
		{"", "replace n1 n3 d:1 -y", exitOK, "n1 was removed", "ADD n3, PROMOTE n3, REMOVE n1"},
		{"n1", "replace n1 n3 d:1 -y", exitOK, "n3 is a voter now", "ADD n3, REMOVE n1, PROMOTE n3"},
		{"", "add n3 d:1; promote n3; replace n1 n3 d:1 -y", exitOK, "n1 was removed", "ADD n3, PROMOTE n3, REMOVE n1"},
		{"", "add n3 d:1; remove n1 -y; replace n1 n3 d:1", exitOK, "n3 is a voter now", "ADD n3, REMOVE n1, PROMOTE n3"},
		{"n3", "replace n1 n3 d:1 -y --timeout 300ms", exitFailed, "n3 does not answer the leader", "ADD n3"},
	} {
		l, addr := startChangingLedger(t, tc.silent)
		var r result
		for command := range strings.SplitSeq(tc.commands, ";") {
			if r.code == exitOK {
				r = ctl(t, "", "", append([]string{"ledger", "--addr", addr, "member"}, strings.Fields(command)...)...)
			}
		}
		l.mu.Lock()
		if got := strings.Join(l.changes, ", "); r.code != tc.code || !strings.Contains(r.out+r.err, tc.says) || got != tc.changes {
			t.Errorf("%s: %+v, changes: %s", tc.commands, r, got)
		}
		l.mu.Unlock()
	}
}
