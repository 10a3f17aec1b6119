package identity_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/identity"
)

func TestSameRun(t *testing.T) {
	const boot = "0f2c1b7e-6a53-4d8e-9c55-0a6f5c1d2e3f"
	for old, want := range map[string]bool{
		boot + " 8:1/5": true, boot: true, boot + " 8:1/6": false, boot + " 8:2/5": false, boot + " 8:1/": false,
		"another 8:1/5": false, "another": false, boot[:8]: false, "": false,
	} {
		if got := identity.SameRun(old, boot+" 8:1/5"); got != want {
			t.Errorf("%q: %v", old, got)
		}
	}
	if identity.SameRun("", "") {
		t.Error("the id is unknown")
	}
}

func TestMountsCountOnlyIfBothNamesHaveThem(t *testing.T) {
	for _, c := range []struct {
		old, now string
		same     bool
	}{
		{"b 8:1/5 mount=7", "b 8:1/5 mount=7", true},
		{"b 8:1/5 mount=7", "b 8:1/5 mount=8", false},
		{"b mount=7,9", "b mount=7,10", false},
		{"b mount=7", "c mount=7", false},
		{"b 8:1/5", "b 8:1/5 mount=8", true},
		{"b 8:1/5 mount=7", "b 8:1/5", true},
		{"b mount=7", "b 8:1/5 mount=7", true},
	} {
		if identity.SameRun(c.old, c.now) != c.same {
			t.Errorf("%+v", c)
		}
	}
}
