package cli

import (
	"strings"
	"testing"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func TestLedgerStatusReportsProblemsWithRights(t *testing.T) {
	type guard = authzv1.GuardStatus
	g := clienttest.StartLedger(t, 3)
	const noSource = "set rights.source or rights.file"
	sound, off := &guard{Mode: "enforce", Loaded: true}, &guard{Mode: "off"}
	for _, tc := range []struct {
		first, others *guard
		code          int
		shown         string
	}{
		{&guard{Mode: "protected"}, &guard{Mode: "protected"}, exitOK, ""},
		{off, off, exitOK, "rights.mode is off in "},
		{sound, sound, exitOK, ""},
		{&guard{Mode: "enforce", Problem: noSource}, sound, exitFailed, "! " + g.Nodes[0].Addr() + ": " + noSource},
		{&guard{Mode: "enforce"}, sound, exitFailed, "has not loaded the accounts"},
		{&guard{Mode: "enforce", Loaded: true, UnreadableAccounts: 1}, sound, exitFailed, "no key opens"},
		{off, sound, exitFailed, "ACLs are off here"},
		{&guard{Mode: "audit", Problem: noSource}, off, exitOK, "note: " + g.Nodes[0].Addr()},
		{&guard{Mode: "audit", Loaded: true}, sound, exitOK, "serves callers without rights"},
	} {
		g.OnStatus(func(n *clienttest.LedgerNode, s *ledgerv1.StatusResponse) {
			if s.Rights = tc.others; n == g.Nodes[0] {
				s.Rights = tc.first
			}
		})
		r := ledgerCtl(t, g, "", "status")
		if r.code != tc.code || !strings.Contains(r.out, tc.shown) || strings.Contains(r.out, "ACLs") != (tc.shown != "") {
			t.Errorf("%v beside %v: %+v", tc.first, tc.others, r)
		}
		if r := ledgerCtl(t, g, "", "status", "-o", "json"); r.code != tc.code {
			t.Errorf("%v beside %v, JSON: %+v", tc.first, tc.others, r)
		}
	}
}
