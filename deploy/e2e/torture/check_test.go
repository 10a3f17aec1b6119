package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/rounds"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// sound is three messages in two queues: 0 and 2 acknowledged, 1 unknown and there; 3 unknown, 4 refused, both not there.
func sound() (harness.Image, []harness.Put) {
	return harness.Image{{record(0, 100), record(2, 300)}, {record(1, 200)}}, []harness.Put{
		{Fate: harness.Stored}, {Fate: harness.Maybe}, {Fate: harness.Stored}, {Fate: harness.Maybe}, {Fate: harness.Absent},
	}
}

func record(number int, offset int64) harness.Record {
	return harness.Record{Number: number, Offset: offset}
}

func expect(t *testing.T, h *history, want string) {
	t.Helper()
	got := strings.Join(h.bad, "\n")
	if want == "" && got != "" || !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReaders(t *testing.T) {
	gone := func(r *reader) { r.seen[1][0] = record(3, 200) }
	for _, tc := range []struct {
		name     string
		change   func(*reader)
		refuse   bool
		want     string
		vanished int
	}{
		{"sound", func(*reader) {}, true, "", 0},
		{"vanished", gone, true, "saw message 3 at queue 1, queue offset 0", 0},
		{"vanished without a promise", gone, false, "", 1},
		{"acknowledged and vanished", func(r *reader) { r.seen[0] = append(r.seen[0], record(2, 500)) }, false, "vanished", 0},
		{"beyond the end", func(r *reader) { r.seen[1] = append(r.seen[1], record(3, 500)) }, true, "vanished", 0},
		{"twice", func(r *reader) { r.seen[1] = append(r.seen[1], record(1, 200)) }, true, "saw message 1 twice", 0},
		{"began later", func(r *reader) { r.from[0], r.seen[0] = 1, r.seen[0][1:] }, true, "", 0},
		{"garbage", func(r *reader) { r.take(0, &storagev1.StoredMessage{QueueOffset: 2}) }, true, "not what was sent", 0},
		{"gap", func(r *reader) { r.take(0, stand(3, 9)) }, true, "came at queue offset 3, 2 was due", 0},
		{"again", func(r *reader) { r.take(0, stand(1, 2)) }, true, "came at queue offset 1, 2 was due", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			img, puts := sound()
			r := newReader("reader", make([]int64, queues), nil)
			r.seen[0], r.seen[1] = append([]harness.Record(nil), img[0]...), append([]harness.Record(nil), img[1]...)
			tc.change(r)
			h := &history{}
			h.checkReader(r, img, puts, tc.refuse)
			expect(t, h, tc.want)
			if h.vanished != tc.vanished {
				t.Errorf("%d vanished, want %d", h.vanished, tc.vanished)
			}
		})
	}
}

// stand is message number as it stands at a queue offset.
func stand(queueOffset int64, number int) *storagev1.StoredMessage {
	return &storagev1.StoredMessage{QueueOffset: queueOffset, Message: &storagev1.Message{Body: harness.Body(number)}}
}

func TestFiles(t *testing.T) {
	write := func(dir, name, content string) {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func(dir string) (log, units map[string][]byte) {
		return logFiles(dir, 0, 7), harness.QueueUnits(dir, 0)
	}
	const (
		one  = "commitlog/00000000000000000000"
		two  = "commitlog/00000000000000000005"
		tree = "consumequeue/t/0/00000000000000000000"
	)
	zeros := strings.Repeat("\x00", harness.UnitSize)
	entry := strings.Repeat("u", harness.UnitSize)
	a := t.TempDir()
	write(a, one, "abcde")
	write(a, two, "fg\x00\x00\x00")
	write(a, tree, entry+zeros)
	for _, tc := range []struct{ name, file, content, want string }{
		{"behind the ends", two, "fgxyz", ""},
		{"a file made ahead", "commitlog/00000000000000000010", "?", ""},
		{"an empty queue", "consumequeue/t/1/00000000000000000000", zeros, ""},
		{"log", two, "fx\x00\x00\x00", "n1: log file 00000000000000000005 has other bytes"},
		{"short log", two, "f", "has other bytes"},
		{"unit", tree, strings.Repeat("v", harness.UnitSize), "n1: queue t/0 has other bytes"},
		{"one unit more", tree, entry + entry, "has other bytes"},
		{"one queue more", "consumequeue/t/1/00000000000000000000", entry, "queue t/1 is not on n0"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := t.TempDir()
			write(b, one, "abcde")
			write(b, two, "fg\x00\x00\x00")
			write(b, tree, entry)
			write(b, tc.file, tc.content)
			h := &history{}
			la, ua := read(a)
			lb, ub := read(b)
			h.same("n1", "log file", la, lb)
			h.same("n1", "queue", ua, ub)
			expect(t, h, tc.want)
		})
	}
}

func TestPlansAreReplayable(t *testing.T) {
	newPlan := func(seed uint64, round int) rounds.Plan { return new(torture).Plan(rounds.NewDice(seed, round)) }
	kinds := map[rounds.Kind]bool{}
	for round := range 200 {
		p := newPlan(7, round)
		if p.String() != newPlan(7, round).String() {
			t.Fatalf("round %d has two plans", round)
		}
		for _, f := range p.Faults {
			kinds[f.Kind] = true
			if f.At >= p.Lasts || f.Lasts <= 0 {
				t.Errorf("round %d: %v", round, f)
			}
		}
	}
	if len(kinds) != 13 {
		t.Errorf("%d kinds of faults in 200 rounds", len(kinds))
	}
	if newPlan(7, 1).String() == newPlan(8, 1).String() {
		t.Error("two seeds have one plan")
	}
}
