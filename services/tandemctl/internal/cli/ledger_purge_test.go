package cli

import (
	"strings"
	"testing"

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
		{"y\n", "purge --before 3", exitOK, "the floor is 3; the log begins at 3\n"},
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
