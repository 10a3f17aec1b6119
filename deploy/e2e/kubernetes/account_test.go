package main

import (
	"strings"
	"testing"
	"time"
)

func TestAccountFindsWhatWentWrong(t *testing.T) {
	a, err := readAccount(`1000 java sent - normal-java0 1
1001 java consumed push normal-java0 1
1002 python consumed push normal-java0 1
1003 java unsent - normal-java0 2
1004 java sent - fifo-java0 1
4004 java sent - fifo-java0 2
4005 java consumed fifo fifo-java0 2
4006 java consumed fifo fifo-java0 1
9000 java sent - tx-java0 1
9001 java consumed simple normal-java0`)
	if err != nil {
		t.Fatal(err)
	}
	if got := a.missing(time.UnixMilli(9000)); len(got) != 1 || !strings.Contains(got[0], "group simple") {
		t.Errorf("missing: %q", got)
	}
	if got := a.disordered(); len(got) != 1 {
		t.Errorf("out of order: %q", got)
	}
	since := time.UnixMilli(2000)
	if a.repeats() != 1 || a.senders(since) != 2 || a.longestPause(since) != 3*time.Second {
		t.Errorf("%d repeats, %d senders, a pause of %v", a.repeats(), a.senders(since), a.longestPause(since))
	}
}
