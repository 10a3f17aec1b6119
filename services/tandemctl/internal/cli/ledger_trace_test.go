package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

func TestLedgerAppendSaysThatNoTraceWasRecorded(t *testing.T) {
	r := ledgerCtl(t, clienttest.StartLedger(t, 1), "", "append", "--trace", "x")
	if r.code != exitOK || !strings.Contains(r.err, "the leader has recorded no trace") {
		t.Errorf("%+v", r)
	}
}

func TestLedgerAppendNamesEachTraceOnce(t *testing.T) {
	var out, errOut bytes.Buffer
	tally := &appendTally{a: &app{out: &out, errOut: &errOut}}
	for _, id := range []string{"aa", "aa", "", "bb"} {
		if err := tally.add(appended{TraceID: id}); err != nil {
			t.Fatal(err)
		}
	}
	err := tally.end(nil)
	tally.reportTrace(tally.a, "leader", tally.quiet, tally.total)
	if err != nil || errOut.String() != "trace aa\ntrace bb\n" {
		t.Errorf("stderr is %q, and the error is %v", errOut.String(), err)
	}
}
