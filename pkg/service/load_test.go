package service

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/textfile"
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
		text, err := textfile.Decode([]byte(tc.text))
		if err != nil {
			t.Fatal(err)
		}
		s.loadText("f", text)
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

func TestEachSourceHasTheSameUnits(t *testing.T) {
	var cfg struct {
		File, Variable, Flag Size
		Timeout              time.Duration
		Age                  Hours
	}
	s, err := newSettings(&cfg)
	if err != nil {
		t.Fatal(err)
	}
	s.loadText("f", "file: 700GB\ntimeout: 1d12h\nage: 1d12h")
	err = s.load("", "X_", []string{"X_VARIABLE=700Gi"}, []string{"flag=1.5TiB"})
	if err != nil || cfg.File != 700<<30 || cfg.Variable != 700<<30 || cfg.Flag != 3<<39 ||
		cfg.Timeout != 36*time.Hour || cfg.Age != Hours(36*time.Hour) {
		t.Errorf("%+v, %v", cfg, err)
	}
	if len(s.notes) != 1 || !strings.HasPrefix(s.notes[0].text, "f:1: 700GB is read as 700GiB") {
		t.Errorf("the notes are %v", s.notes)
	}
}
