package main

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/pkg/client"
)

func TestWhichTransactionsAreOwed(t *testing.T) {
	var faults harness.Spans
	faults.Add(time.UnixMilli(60_000)) // it lasts until now
	const before, during = "1000 j committed a plain-j 1\n", "61000 j committed a plain-j 1\n"
	const denied, confirmed = "1 j denied a plain-j 1\n", "62000 j confirmed a plain-j 1\n"
	for text, want := range map[string]bool{
		denied:                      false,
		during:                      true,
		denied + before:             true,
		denied + during:             false,
		denied + during + confirmed: true,
	} {
		if got := historyOf(t, text).transactions[message{"plain-j", 1}]; got.owed(faults) != want {
			t.Errorf("%sis owed: %v", text, !want)
		}
	}
}

func TestCommitsFindViolations(t *testing.T) {
	for _, tc := range []struct {
		name, topic, secondKind, key, secondID string
		begin                                  int64
		repeated, rolledBack                   int
	}{
		{"the same id", windowTopic, "again", "", "A", 0, 1, 0},
		{"another id", windowTopic, "again", "", "B", 0, 0, 0},
		{"the same key", windowTopic, "twice", "k", "B", 0, 1, 0},
		{"the first copy was removed", windowTopic, "twice", "k", "B", 1, 0, 0},
		{"no window", plainTopic, "twice", "k", "A", 0, 0, 0},
		{"a body that was rolled back", plainTopic, "wrong", "k", "A", 0, 0, 1},
	} {
		c, at := newFacts(nil).commits, place{topic: tc.topic}
		for i, m := range [][2]string{{"good", "A"}, {tc.secondKind, tc.secondID}} {
			c.add(&client.Message{
				Body:       []byte(tc.topic + " " + tc.topic + "-j 1 " + m[0] + " 0 "),
				Properties: map[string]string{"UNIQ_KEY": m[1], "DEDUP_KEY": tc.key},
			}, stored{at, int64(i)}, map[place]int64{at: tc.begin})
		}
		if len(c.repeated) != tc.repeated || len(c.rolledBack) != tc.rolledBack {
			t.Errorf("%s: %+v", tc.name, c)
		}
	}
}
