package service

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// What a reader of the file cannot see is named.
func TestInvisibleFaultsOfAFile(t *testing.T) {
	for _, tc := range []struct{ text, err, note string }{
		{"name: a\nother:\u00a0b\n", "column 7 has a no-break space (U+00A0) (source=f:2)", ""},
		{"name\u00a0: a\n", "column 5 has a no-break space (U+00A0) (source=f:1)", ""},
		{"\u200bname: a\n", "column 1 has an invisible character (U+200B)", ""},
		{"name: a\u00a0\n", "", "f:1: column 8 has a no-break space"},
		{"\ufeffname: a # b\u00a0c\n", "", ""},
		{"", "", "f sets no key"},
		{"# name: a\n\n", "", "f sets no key"},
	} {
		s, err := newSettings(&struct{ Name, Other string }{})
		if err != nil {
			t.Fatal(err)
		}
		s.loadText("f", []byte(tc.text))
		var gotErr, gotNote string
		if err := errors.Join(s.errs...); err != nil {
			gotErr = Explain(err)
		}
		for _, n := range s.notes {
			gotNote += n.text
		}
		for got, want := range map[*string]string{&gotErr: tc.err, &gotNote: tc.note} {
			if !strings.Contains(*got, want) || want == "" && *got != "" {
				t.Errorf("%q: got %q, want %q", tc.text, *got, want)
			}
		}
	}
}

func TestAddressesInAListWithinBraces(t *testing.T) {
	cfg, _, err := loadTest(t, "ha: {peers: [broker-a/127.0.0.1:10911, b:2,10.0.0.1:3 , '[::1]:4', http://c:5]}", nil, nil)
	want := []string{"broker-a/127.0.0.1:10911", "b:2", "10.0.0.1:3", "[::1]:4", "http://c:5"}
	if err != nil || !slices.Equal(cfg.HA.Peers, want) {
		t.Errorf("%q, %v", cfg.HA.Peers, err)
	}
	for _, item := range []string{"a: 1", "{a:1}", "a:[1]", "a:"} {
		if cfg, _, err := loadTest(t, "ha: {peers: ["+item+"]}", nil, nil); errdefs.ReasonOf(err) != "BAD_VALUE" &&
			errdefs.ReasonOf(err) != "CONFIG_FILE" {
			t.Errorf("%s is read as %q: %v", item, cfg.HA.Peers, err)
		}
	}
}
