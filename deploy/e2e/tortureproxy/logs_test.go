package main

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
)

func TestOnlyMessagesWithoutAnotherRecordAreGivenUp(t *testing.T) {
	at := place{"sync", "normal", 0}
	record := func(number int, offset int64, goal string) entry {
		return entry{message: message{"normal-java", number}, stored: stored{at, offset}, at: offset, goal: goal}
	}
	b := &broker{log: []entry{record(1, 0, "normal"), record(1, 1, "%RETRY%classic"), record(2, 2, "normal")}}
	f := newFacts(func(message) string { return "good" })
	tail := f.truncate([]*broker{b}, b, 1, func(message) bool { return true })
	if len(tail) != 2 || len(f.lost) != 1 || f.lost[message{"normal-java", 2}] != givenUp {
		t.Errorf("the tail is %v, and %v are given up", tail, f.lost)
	}
}

func TestExcessCopies(t *testing.T) {
	h := historyOf(t, "1 j sent - normal 1\n2 j failed classic normal 1\n")
	dead := entry{message: message{"normal", 1}, goal: "%DLQ%classic", time: time.UnixMilli(5000)}
	kill := harness.Spans{{From: time.UnixMilli(5100), To: time.UnixMilli(5100)}}
	for i, c := range []struct {
		log   []entry
		kills harness.Spans
		want  int
	}{{[]entry{dead}, nil, 0}, {[]entry{dead, dead}, nil, 1}, {[]entry{dead, dead}, kill, 0}} {
		if got, _ := excessCopies(classic, c.log, h, c.kills); len(got) != c.want {
			t.Errorf("case %d: %q", i, got)
		}
	}
}

func TestKeysAndMembersOfOrderedQueues(t *testing.T) {
	h := historyOf(t, "1000 j sent - a 1\n2000 j sent - a 2\n2000 j sent - b 1\n"+
		"3000 j began fifo a 1\n3000 p began fifo b 1\n")
	first, second := place{"sync", "fifo", 0}, place{"sync", "fifo", 1}
	queues := map[message]place{{"a", 1}: first, {"a", 2}: second, {"b", 1}: first}
	moved, explained := movedKeys(queues, h, nil), movedKeys(queues, h, []time.Time{time.UnixMilli(1500)})
	if len(moved) != 1 || len(explained) != 0 || len(sharedQueues(queues, h)) != 1 {
		t.Errorf("moved %q, despite a resize %q, shared %q", moved, explained, sharedQueues(queues, h))
	}
	queues[message{"b", 1}] = second
	if len(sharedQueues(queues, h)) != 0 {
		t.Error("members in different queues count as sharing one")
	}
}
