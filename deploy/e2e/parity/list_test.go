package parity

import (
	"os"
	"strings"
	"testing"
)

func TestThePageHasAnEntryForEachRule(t *testing.T) {
	page, err := os.ReadFile(listPage)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := readList(string(page), rules); err != nil {
		t.Error(err)
	}
}

func TestAListIsRefused(t *testing.T) {
	const good = "- **Order.** It differs.\n  This is harmless, because none is promised.\n"
	one := []rule{{"Order", func(f finding) bool { return f.kind == orderKind }}}
	for page, want := range map[string]string{
		"":                                     `no entry "Order"`,
		"- **Order.** It differs.\n":           `"Order" gives no reason`,
		"- **Size.** It differs.\n" + good:     `"Size" gives no reason`,
		good + good:                            `two entries are named "Order"`,
		strings.Replace(good, "Order", "X", 1): `no entry "Order"`,
	} {
		if _, err := readList(page, one); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the page %q gives %v, want %s", page, err, want)
		}
	}
	l, err := readList(good, one)
	if err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[string]string{orderKind: "Order", sendKind: ""} {
		if have := l.entryFor(finding{difference: difference{subject: subject{kind: kind}}}); have != want {
			t.Errorf("a difference of the kind %s has the entry %q, want %q", kind, have, want)
		}
	}
}
