package app

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// TestCheckSaysWhatTheNextStartDoes. A start that is refused changes nothing, not even a time.
func TestCheckSaysWhatTheNextStartDoes(t *testing.T) {
	testmark.Heavy(t)
	golden := func(change func(dir string) string) func(*testing.T) string {
		return func(t *testing.T) string {
			return change(filepath.Join(testkit.Golden(t, "dledger-0.3.1.2"), "dledger-n0"))
		}
	}
	for name, tc := range map[string]struct {
		dir          func(*testing.T) string
		check, start string // reasons; empty: it is opened
	}{
		"of DLedger": {golden(func(dir string) string { return dir }), "", ""},
		"of a broker in DLedger mode": {func(t *testing.T) string {
			return filepath.Join(testkit.Folder(t, "dledger-mode"), "dledger-n0")
		}, "LOG_OF_A_BROKER", "LOG_OF_A_BROKER"},
		"entries elsewhere": {golden(func(dir string) string {
			testkit.Must(t, os.RemoveAll(filepath.Join(dir, "data")))
			return dir
		}), "DATA_ELSEWHERE", "DATA_ELSEWHERE"},
		"a file between is elsewhere": {golden(func(dir string) string {
			testkit.Must(t, os.Remove(filepath.Join(dir, "data", mappedfile.Name(64<<10))))
			return dir
		}), "FILE_MISSING", "FILE_MISSING"},
		"the last file is gone": {golden(func(dir string) string { // it has no vote until it has caught up
			testkit.Must(t, os.Remove(filepath.Join(dir, "data", mappedfile.Name(7*64<<10))))
			return dir
		}), "DAMAGED", ""},
		"around the node": {golden(filepath.Dir), "NO_LEDGER", "WRONG_FOLDER"},
		"a store":         {func(t *testing.T) string { return testkit.Folder(t, "queue-numbers") }, "NO_LEDGER", "WRONG_FOLDER"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newGroup(t, 1)[0].onDisk()
			s.cfg.StorePath = tc.dir(t)
			s.cfg.MappedFileSizeForEntryData, s.cfg.MappedFileSizeForEntryIndex = 0, 0
			before := testkit.Tree(t, s.cfg.StorePath)
			var out bytes.Buffer
			if err := runCheck(t.Context(), s.fs, s.cfg, nil, &out); errdefs.ReasonOf(err) != tc.check {
				t.Errorf("check: %v\n%s", err, &out)
			}
			if !maps.Equal(before, testkit.Tree(t, s.cfg.StorePath)) {
				t.Error("the check has changed the folder")
			}
			if tc.start == "" {
				s.start().end()
				return
			}
			for what, err := range map[string]error{"start": s.tryStart(), "bootstrap": s.tryBootstrap()} {
				if errdefs.ReasonOf(err) != tc.start {
					t.Errorf("%s: %v", what, err)
				}
			}
			if !maps.Equal(before, testkit.Tree(t, s.cfg.StorePath)) {
				t.Error("the refused start has changed the folder")
			}
		})
	}
}
