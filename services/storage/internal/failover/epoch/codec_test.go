package epoch

import (
	"encoding/hex"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

func golden() Lineage {
	return Lineage{
		Role: RoleSyncMaster, Epochs: epochs.History{entryOf(1, 0, 0xa1), entryOf(4, 900, 0xc4)}, Promised: keyOf(4, 0xc4), CandidateEpoch: keyOf(5, 0xd5),
		Unclean: true, WasWritable: true, SyncFlush: true, BootID: `9f2c-"1"`, DurableEnd: 4096,
		Cluster: "c", BrokerName: "broker-a", FileSize: 1024, GroupAcks: RequiredAcks{1, 2, 0}, EpochHasMajority: true,
		Membership: Membership{0xe6, []int64{0, 1, 2}},
	}
}

// blocks returns the fenced blocks of FORMAT.md.
func blocks(t *testing.T) []string {
	t.Helper()
	doc, err := os.ReadFile("FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for i, part := range strings.Split(string(doc), "```\n") {
		if i%2 == 1 {
			out = append(out, part)
		}
	}
	return out
}

func TestFormatExample(t *testing.T) {
	text, err := golden().MarshalText()
	if err != nil {
		t.Fatal(err)
	}
	b := blocks(t)
	if b[0] != string(text) {
		t.Errorf("FORMAT.md has\n%swritten is\n%s", b[0], text)
	}
	for i, part := range strings.Split(b[1], "...\n") {
		raw, err := hex.DecodeString(strings.NewReplacer(" ", "", "\n", "").Replace(part))
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 && !strings.HasPrefix(string(text), string(raw)) || i == 1 && !strings.HasSuffix(string(text), string(raw)) {
			t.Errorf("hex of part %d is %q", i, raw)
		}
	}
	var l Lineage
	if err := l.UnmarshalText(text); err != nil || !reflect.DeepEqual(l, golden()) {
		t.Errorf("read back %+v, %v", l, err)
	}
}

// TestAWitnessNeedsVersion5: version 0.3.0 must refuse the folder of a node that may have confirmed messages alone.
func TestAWitnessNeedsVersion5(t *testing.T) {
	want := golden()
	want.GroupAcks.WitnessRecordID = 0xf7
	text, err := want.MarshalText()
	if err != nil || !strings.HasPrefix(string(text), "lineage 5\n") ||
		!strings.Contains(string(text), " 0 1 2\nwitness 00000000000000f7\nepoch 1 ") {
		t.Fatalf("%s, %v", text, err)
	}
	var l Lineage
	if err := l.UnmarshalText(text); err != nil || !reflect.DeepEqual(l, want) {
		t.Errorf("read back %+v, %v", l, err)
	}
}

func TestBadLineages(t *testing.T) {
	text, err := golden().MarshalText()
	if err != nil {
		t.Fatal(err)
	}
	good := string(text)
	for _, tc := range []struct{ old, repl, line string }{
		{"lineage 4", "lineage 6", "1"},
		{"lineage 4", "lineage 5", "17"},
		{"lineage 4", "lineage 3", "16"},
		{"e6 0 1 2", "e6 0 x 2", "16"},
		{"lineage 4", "lineage 2", "14"},
		{"lineage 4", "lineage 1", "11"},
		{"required 1 2", "required 1", "14"},
		{"required 1 2", "required -1 2", ""},
		{"elected true", "elected 1 2", "15"},
		{"cluster \"", "cluster ", "11"},
		{"file-size 1024", "file-size -1", ""},
		{"role sync-master", "role unset", "2"},
		{"role sync-master", "rule sync-master", "2"},
		{"promise 4", "promise x", "3"},
		{"empty false", "empty maybe", "5"},
		{"boot \"", "boot ", "9"},
		{"held 4096", "held", "10"},
		{"epoch 4 900", "epoch 4 900 1", "18"},
		{"epoch 4 900", "epic 4 900", "18"},
		{"end\n", "end\nmore\n", "20"},
		{"end\n", "", ""},
		{"held 4096", "held -1", ""},
		{"epoch 4 900", "epoch 1 900", ""},
		{"epoch 1 0", "epoch 1 901", ""},
		{"900 00000000000000c4", "900 0000000000000000", ""},
	} {
		var l Lineage
		err := l.UnmarshalText([]byte(strings.Replace(good, tc.old, tc.repl, 1)))
		if err == nil || !errors.Is(err, ErrBadLineage) && !errors.Is(err, ErrBadHistory) {
			t.Errorf("%q for %q: %v", tc.repl, tc.old, err)
			continue
		}
		if e := errdefs.As(err); tc.line != "" && e.Meta["line"] != tc.line {
			t.Errorf("%q for %q: %v, want line %s", tc.repl, tc.old, err, tc.line)
		}
		if l.Role != RoleUnset {
			t.Errorf("%q left %+v behind", tc.repl, l)
		}
	}
}

// TestOlderVersionsAreRead: 0.1.0 wrote the second one, which knew nothing of ha.required; the first one did not name
// the store.
func TestOlderVersionsAreRead(t *testing.T) {
	text, err := golden().MarshalText()
	if err != nil {
		t.Fatal(err)
	}
	third := strings.NewReplacer("lineage 4", "lineage 3", "group 00000000000000e6 0 1 2\n", "").Replace(string(text))
	second := strings.NewReplacer("lineage 3", "lineage 2", "required 1 2\n", "", "elected true\n", "").Replace(third)
	first := strings.NewReplacer("lineage 2", "lineage 1", "cluster \"c\"\n", "", "broker \"broker-a\"\n", "", "file-size 1024\n", "").Replace(second)
	want := golden()
	want.Membership = Membership{}
	for _, text := range []string{third, second, first} {
		var l Lineage
		if err := l.UnmarshalText([]byte(text)); err != nil || !reflect.DeepEqual(l, want) {
			t.Errorf("read %+v, %v", l, err)
		}
		want.GroupAcks, want.EpochHasMajority = (RequiredAcks{}), false
		if text == second {
			want.Cluster, want.BrokerName, want.FileSize = "", "", 0
		}
	}
}

func FuzzLineage(f *testing.F) {
	text, err := golden().MarshalText()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Add([]byte("lineage 1\nrole slave\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var l, again Lineage
		if l.UnmarshalText(b) != nil {
			return
		}
		text, err := l.MarshalText()
		if err != nil {
			t.Fatal(err)
		}
		if err := again.UnmarshalText(text); err != nil || !reflect.DeepEqual(l, again) {
			t.Fatalf("%+v became %+v, %v", l, again, err)
		}
	})
}

// TestCompareFindsTheByte compares logs that differ from one byte on, at every interesting place.
func TestCompareFindsTheByte(t *testing.T) {
	const from, to = 1000, 1000 + 3*compareBlock + 777
	for _, at := range []int64{
		from, from + 1, from + minCompareBlock - 1, from + minCompareBlock, from + compareBlock - 1, from + compareBlock, to - 1, to - 777, to,
	} {
		c := NewLogComparison(from, to)
		calls := 0
		for a, b, blockSize, more := c.NextRange(); more; a, b, blockSize, more = c.NextRange() {
			calls++
			if calls > 40 {
				t.Fatalf("difference at %d: no end", at)
			}
			if b <= a || b > to || blockSize < minCompareBlock || b-a > compareRound {
				t.Fatalf("asks for [%d, %d) in %d", a, b, blockSize)
			}
			var mine, theirs []uint32
			for s := a; s < b; s += blockSize {
				mine = append(mine, 7)
				theirs = append(theirs, 7)
				if min(b, s+blockSize) > at {
					theirs[len(theirs)-1] = 8
				}
			}
			if err := c.CompareSums(mine, theirs, b); err != nil {
				t.Fatal(err)
			}
		}
		if c.EqualUpTo() != at {
			t.Errorf("found %d, want %d", c.EqualUpTo(), at)
		}
	}
}

func TestCompareRefusesOtherSums(t *testing.T) {
	c := NewLogComparison(0, 10)
	for _, bad := range []struct {
		mine, theirs []uint32
		to           int64
	}{{[]uint32{1}, nil, 10}, {[]uint32{1}, []uint32{1, 2}, 10}, {[]uint32{1}, []uint32{1}, 9}, {nil, []uint32{1}, 10}} {
		if err := c.CompareSums(bad.mine, bad.theirs, bad.to); !errors.Is(err, ErrBadSums) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	if err := NewLogComparison(5, 5).CompareSums(nil, nil, 5); !errors.Is(err, ErrBadSums) ||
		NewLogComparison(5, 5).EqualUpTo() != 5 {
		t.Errorf("nothing to compare: %v", err)
	}
}
