package groupmeta

import (
	"bytes"
	"maps"
	"strconv"
	"testing"

	"github.com/tandemlog/tandem/services/internal/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

func TestReadersAreBounded(t *testing.T) {
	accepted, q := position.BroadcasterState{PositionAccepted: true}, Queue{"G", "T", 0}
	rs := new(Broadcasters)
	for key := range hashedKey(maxConsumers - 1) {
		rs.put(key, broadcasterEntry{accepted, 1})
	}
	rs.Set(q, "a", accepted)
	rs.Set(q, "b", accepted)
	if len(rs.entries) > maxConsumers || rs.Get(q, "a") != accepted || rs.Get(q, "b") != accepted {
		t.Fatalf("%d readers, of which the newest are %v and %v", len(rs.entries), rs.Get(q, "a"), rs.Get(q, "b"))
	}
}

func TestStartTimesAreBounded(t *testing.T) {
	var ts StartTimes
	for i := range int64(MaxStartTimes + 1) {
		ts.Set(strconv.FormatInt(i, 10), "T", i+1)
	}
	if newest := ts.Get(strconv.Itoa(MaxStartTimes), "T"); len(ts.entries) > MaxStartTimes || newest == 0 {
		t.Fatalf("%d times, of which the newest is %d", len(ts.entries), newest)
	}
}

func FuzzReaches(f *testing.F) {
	f.Add("#AQYCAwcAKDwA")
	f.Add("!AQYKAA")
	f.Fuzz(func(t *testing.T, text string) {
		var read, again Metadata
		if _, err := read.ReadText(text); err != nil {
			return
		}
		for _, saved := range read.EncodeAsTexts(true) {
			if isEncoded, err := again.ReadText(saved); !isEncoded || err != nil {
				t.Fatalf("%q cannot be read", saved)
			}
		}
		if !maps.Equal(read.Delivered.entries, again.Delivered.entries) ||
			!maps.Equal(read.Activities.entries, again.Activities.entries) {
			t.Errorf("%q was saved as %q", text, again.EncodeAsTexts(true))
		}
	})
}

// The bytes are the notes of the second record in ../snapshot/FORMAT.md.
func TestARecordHasOnlyTheChangedNotes(t *testing.T) {
	var written, read Metadata
	written.StartTimes.put(3, 50)
	written.FilterCounts.Add("G", "T", "tag", 2, false)
	read.ReadChanges(packed.NewReader(written.AppendChanges(nil, true), false))
	written.StartTimes.lockAndRemove(3)
	change := written.AppendChanges(nil, false)
	if want := []byte{0, 0, 0, 0, 0, 0, 0, 1, 3}; !bytes.Equal(change, want) {
		t.Fatalf("the change is %x, want %x", change, want)
	}
	read.ReadChanges(packed.NewReader(change, false))
	if read.StartTimes.Len() != 0 || read.FilterCounts.LastFilter("G", "T") != "tag" {
		t.Errorf("the reader has the times %v and the tallies %v", read.StartTimes.entries, read.FilterCounts.entries)
	}
}
