package archive

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

var sample = Name{
	Kind: KindTail, Range: Range{4096, 8192}, Epoch: epochs.Key{Number: 3, ID: 0xcd}, Time: 1700000000000, Sum: [16]byte{0xef},
}

func TestKeysOfTheFormatPage(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []Kind{KindTail, KindPoint} {
		n := sample
		n.Kind = kind
		if key := Prefix("east", "broker.a", 0xab) + n.String(); !strings.Contains(string(page), " "+key+"\n") {
			t.Errorf("FORMAT.md lacks %s", key)
		}
	}
	if got := Prefix("", "../%", 1); got != "%/%2E%2E%2F%25/0000000000000001/v1/" {
		t.Errorf("the prefix of odd names is %s", got)
	}
}

func TestKeysSortForListings(t *testing.T) {
	if key := sample.String(); key <= After(KindTail, sample.To-1) || key >= After(KindTail, sample.To) {
		t.Errorf("%s is not listed exactly after the offsets below its end", key)
	}
	older := sample
	older.Kind = KindPoint
	newer := older
	newer.Time, newer.To = older.Time+1, older.To+1
	if newer.String() >= older.String() {
		t.Errorf("%v does not sort before %v", newer, older)
	}
}

func TestParseRefusesOtherSpellings(t *testing.T) {
	key := sample.String()
	for _, bad := range []string{
		"", "tail/", key + "0", key + ".tmp", key[:len(key)-2], "x" + key, strings.Replace(key, "cd", "CD", 1),
		strings.Replace(key, "/0", "/8", 1), strings.Replace(key, "/0", "/", 1), strings.Replace(key, "cd", "00", 1),
		strings.Replace(key, "1000-", "3000-", 1), strings.Replace(key, "0003-", "0000-", 1),
	} {
		if n, err := Parse(bad); !errors.Is(err, ErrBadName) {
			t.Errorf("Parse(%q) = %v, %v", bad, n, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, kind := range kinds {
		n := sample
		n.Kind, n.Epoch.ID = kind, 1<<64-1
		if got, err := Parse(n.String()); got != n || err != nil {
			f.Errorf("Parse(%v) = %v, %v", n, got, err)
		}
		f.Add(n.String())
	}
	f.Fuzz(func(t *testing.T, key string) {
		n, err := Parse(key)
		if err != nil {
			if !errors.Is(err, ErrBadName) {
				t.Fatal(err)
			}
			return
		}
		if n.String() != key || n.From < 0 || n.From > n.To || n.Time < 0 || n.Epoch.Number < 1 {
			t.Fatalf("Parse(%q) = %#v", key, n)
		}
	})
}
