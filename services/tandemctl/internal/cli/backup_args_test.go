package cli

import (
	"archive/tar"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
)

// An unset shell variable gives the empty name, which would be the current folder without the check that it is empty.
func TestRestoreRefusesAnEmptyName(t *testing.T) {
	r := ctl(t, "", "", "restore", os.DevNull, "")
	if r.code != exitUsage || !strings.Contains(r.err, "takes a backup and a folder") {
		t.Errorf("%+v", r)
	}
}

// emptyBackup returns a backup as version 0.5.0 writes it, whose log begins and ends at an offset.
func emptyBackup(t *testing.T, first int) string {
	t.Helper()
	var out, sums strings.Builder
	w := tar.NewWriter(&out)
	add := func(name, text string) {
		err := w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text))})
		_, unwritten := w.Write([]byte(text))
		if err := errors.Join(err, unwritten, w.Flush()); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256([]byte(text)), name)
	}
	add("backup.json", fmt.Sprintf(`{"format":1,"first":%d,"end":%[1]d}`, first))
	for _, table := range newfolder.Tables {
		add("config/"+table, "{}")
	}
	add("SHA256SUMS", sums.String())
	return out.String()
}

func TestRestoreAdvisesOfAnArchiveThatTheBackupMayNotName(t *testing.T) {
	for _, tc := range []struct {
		first         int
		skip, advises bool
	}{{4096, false, true}, {4096, true, false}, {0, false, false}} {
		r := ctl(t, "", emptyBackup(t, tc.first), "restore", fmt.Sprintf("--skip-older=%t", tc.skip), "-", t.TempDir())
		if r.code != exitOK || strings.Contains(r.err, "archive.url") != tc.advises {
			t.Errorf("%+v: %+v", tc, r)
		}
	}
}
