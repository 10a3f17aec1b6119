package main

import (
	"bytes"
	"maps"
	"testing"
	"time"
)

func historyOf(t *testing.T, text string) *history {
	var file bytes.Buffer
	h := newHistory(&file)
	for _, b := range []byte(text) { // a line may be read before it is complete
		file.WriteByte(b)
		h.read()
		if h.err != nil {
			t.Fatal(h.err)
		}
	}
	return h
}

func TestOrder(t *testing.T) {
	const two = "1 j sent - fifo 1\n1 j sent - fifo 2\n"
	for text, want := range map[string][2]int{
		"2 j began fifo fifo 1\n2 j consumed fifo fifo 1\n2 p began fifo fifo 2\n2 p consumed fifo fifo 2\n": {0, 0},
		"2 j began fifo fifo 1\n2 p began fifo fifo 2\n2 j consumed fifo fifo 1\n2 p consumed fifo fifo 2\n": {0, 1},
		"2 j consumed fifo fifo 2\n2 p consumed fifo fifo 1\n":                                               {1, 0},
	} {
		h := historyOf(t, two+text)
		if got := [2]int{len(h.disordered(fifo, func(m message, _ story) string { return m.stream })), len(h.overlaps)}; got != want {
			t.Errorf("%s%v out of order and overlaps; want %v", text, got, want)
		}
	}
}

func TestBackAfter(t *testing.T) {
	h := historyOf(t, "0 j sent - a 1\n9000 j sent - a 2\n10100 j sent - a 3\n11000 p sent - b 1\n"+
		"14000 j sent - a 4\n16000 j sent - a 5\n30000 j sent - a 6\n")
	fault, until := time.UnixMilli(10000), time.UnixMilli(15000)
	if j, p := h.backAfter("j", fault, until), h.backAfter("p", fault, until); j != 4*time.Second || p < time.Hour {
		t.Errorf("back after %v and %v; want 4s and never", j, p)
	}
}

func TestAccount(t *testing.T) {
	text, shown, other := "", place{topic: "normal"}, place{topic: "normal", id: 1}
	f := &facts{
		kind:   func(m message) string { return map[int]string{5: "other", 9: "rollback"}[m.number] },
		copies: map[message][]stored{}, begins: map[place]int64{shown: 2}, readable: map[string]int32{"normal": 1},
		dead:    map[inGroup]bool{{"push", message{"normal", 3}}: true, {"push", message{"normal", 4}}: true},
		skipped: []span{{group: "push", place: shown, from: 6, to: 7}},
	}
	for n := range 10 {
		text += "1 j sent - normal " + string(rune('0'+n)) + "\n"
		f.copies[message{"normal", n}] = []stored{{shown, int64(n)}}
	}
	delete(f.copies, message{"normal", 0})
	f.copies[message{"normal", 7}] = []stored{{other, 0}}
	text += "2 j consumed push normal 2\n" +
		"2 j failed push normal 3\n2 j failed push normal 3\n2 j failed push normal 3\n2 j failed push normal 4\n"
	a := f.account(push, historyOf(t, text))
	want := map[string]int{missing: 2, removed: 1, consumed: 1, dead: 2, filtered: 1, skipped: 1, hidden: 1}
	if !maps.Equal(a.ends, want) || len(a.wrong) != 2 {
		t.Errorf("%v, %q; want %v, an early dead letter and a stored rollback", a.ends, a.wrong, want)
	}
	if a.disagreements(push, 1, 1) != nil || len(a.disagreements(push, 2, 0)) != 2 {
		t.Errorf("lag %v, removed %v", a.lag, a.removed)
	}
}
