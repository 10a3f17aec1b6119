package proxyfaults

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

func TestOnlyMessagesWithoutAnotherRecordAreGivenUp(t *testing.T) {
	at := place{Broker: "sync", Topic: "normal"}
	record := func(number int, offset int64, goal string) entry {
		stored := judge.QueueCopy{Queue: at, Offset: offset}
		return entry{message: judge.Nth("normal-java", number), QueueCopy: stored, at: offset, goal: goal}
	}
	b := &broker{log: []entry{record(1, 0, "normal"), record(1, 1, "%RETRY%classic"), record(2, 2, "normal")}}
	f := judge.NewInventory(judge.NewJournal(), func(message) string { return "good" })
	tail := (&run{facts: f, brokers: []*broker{b}}).truncate(b, 1, func(message) bool { return true })
	if len(tail) != 2 || len(f.Excused) != 1 || f.Excused[judge.Nth("normal-java", 2)] != givenUp {
		t.Errorf("the tail is %v, and %v are given up", tail, f.Excused)
	}
}

func TestACopyJustBeforeAKillDoesNotCount(t *testing.T) {
	dead := entry{message: judge.Nth("normal", 1), goal: "%DLQ%classic", time: time.UnixMilli(5000)}
	kill := rig.Spans{{From: time.UnixMilli(5100), To: time.UnixMilli(5100)}}
	for i, c := range []struct {
		log   []entry
		kills rig.Spans
		want  int
	}{{[]entry{dead}, nil, 1}, {[]entry{dead, dead}, nil, 2}, {[]entry{dead, dead}, kill, 0}} {
		if got, _ := retryCopies(classic, c.log, c.kills); got[dead.message].Count != c.want {
			t.Errorf("case %d: %v", i, got)
		}
	}
}
