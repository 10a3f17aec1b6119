package cli

import (
	"strings"
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func TestLedgerPurge(t *testing.T) {
	g := clienttest.StartLedger(t, 3)
	ledgerCtl(t, g, "", "append", "--count", "5", "--number", "x")
	for _, tc := range []struct {
		stdin, args string
		code        int
		says        string
	}{
		{"", "purge", exitUsage, "needs the first index to keep"},
		{"", "purge --before -3", exitUsage, "needs the first index to keep"},
		{"n\n", "purge --before 3", exitFailed, "The log has the entries 0 to 4.\nRemove those before 3 on all members"},
		{"", "purge --before 6 -y", exitFailed, "only committed entries can be purged"},
		{"", "get --raw --max 1", exitOK, "x 1\n"},
		{"y\n", "purge --before 3", exitOK, "the entries before 3 are purged; the log begins at 3\n"},
		{"", "purge --before 2 -y -o json", exitOK, `{"floor":"3","firstIndex":"3"}`},
		{"", "get --raw --max 1", exitOK, "x 4\n"},
		{"", "get 1", exitFailed, "first=3"},
		{"", "tail --from 1", exitFailed, "first=3"},
	} {
		r := ledgerCtl(t, g, tc.stdin, strings.Fields(tc.args)...)
		if r.code != tc.code || !strings.Contains(r.out+r.err, tc.says) {
			t.Errorf("%s: %+v", tc.args, r)
		}
	}
}

// TestLedgerOfTwoGroups: orders are refused, and status says why.
func TestLedgerOfTwoGroups(t *testing.T) {
	g := clienttest.StartLedger(t, 3)
	ledgerCtl(t, g, "", "append", "--count", "5", "--number", "x")
	g.OnStatus(func(n *clienttest.LedgerNode, st *ledgerv1.StatusResponse) {
		st.GroupId, st.GroupIdSettled = new(uint64(7)), true
		if n == g.Nodes[0] {
			st.GroupId = new(uint64(9))
		}
	})
	for args, says := range map[string]string{
		"purge --before 3 -y": "several groups", "transfer n1": "several groups", "status": "different groups that have the same name",
	} {
		if r := ledgerCtl(t, g, "", strings.Fields(args)...); r.code != exitFailed || !strings.Contains(r.err, says) {
			t.Errorf("%s: %+v", args, r)
		}
	}
}
