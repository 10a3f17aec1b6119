package app

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// The leader has a damaged entry or a zeroed unit of its index, and another member starts empty.
func TestDamagedLeaderHandsOver(t *testing.T) {
	t.Parallel()
	for _, folder := range []string{"data", "index"} {
		t.Run(folder, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 3, briefStop)
			startAll(g)
			c := newClient(t)
			index := c.put(g, "first").GetIndex()
			damaged := leader(t, g)
			at, zeros := damaged.app.log.End()-entry.UnitSize, make([]byte, entry.UnitSize)
			if folder == "index" { // A push needs only the unit of its first entry.
				at, index = 0, 0
			}
			last := c.put(g, "second").GetIndex()
			for _, s := range g {
				s.awaitCommit(last)
			}
			file, err := damaged.fs.OpenFile(fmt.Sprintf("%s/%s/%020d", damaged.cfg.StorePath, folder, 0), os.O_RDWR, 0)
			testkit.Must(t, err)
			if _, err = file.WriteAt(zeros, at); errors.Join(err, file.Close()) != nil {
				t.Fatal("the file was not changed:", err)
			}
			empty := others(g, damaged)[0]
			startEmpty(empty)
			awaitReady(empty)
			st := damaged.status()
			if want := fmt.Sprintf("the log of %s is damaged at entry %d", st.GetId(), index); st.GetReason() != want {
				t.Errorf("the reason is %q, want %q", st.GetReason(), want)
			}
			for _, f := range st.GetFollowers() {
				if f.GetLastErrorReason() == "LOG_DAMAGED" {
					t.Errorf("a follower is blamed: %v", f)
				}
			}
			startEmpty(damaged)
			awaitReady(g...)
			for _, s := range g {
				if got := s.bodies(last); !slices.Equal(got, []string{"first", "second"}) {
					t.Errorf("%s has %v", s.cfg.SelfID, got)
				}
			}
		})
	}
}
