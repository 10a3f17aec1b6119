package archivedrange

import (
	"encoding/hex"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

type testLog struct {
	first   int64
	history epochs.History
}

func (l *testLog) First() int64            { return l.first }
func (l *testLog) History() epochs.History { return slices.Clone(l.history) }
func (l *testLog) EpochID() uint64         { return l.history.Last().ID }

func newLog() *testLog {
	return &testLog{first: 1024, history: epochs.History{{Epoch: 3, ID: 0xab}}}
}

func open(t *testing.T, fsys vfs.FS, log CommitLog) *Tracker {
	t.Helper()
	testkit.Must(t, durable.MkdirAll(fsys, "/tandem"))
	k, err := Open(Options{FS: fsys, Root: "/", URL: "/a", CommitLog: log, Logger: slog.New(slog.DiscardHandler)})
	testkit.Must(t, err)
	return k
}

func wantWaiting(t *testing.T, k *Tracker, want bool) {
	t.Helper()
	u := UnconfiguredArchive{k}
	_, known := u.First("T", 0)
	_, err := u.Read(t.Context(), "T", 0, 0)
	if known == want || errors.Is(err, store.ErrArchiveUnavailable) != want || (u.Failure() != nil) != want {
		t.Errorf("with the note %v a read gets %v; it must wait: %t", k.Current(), err, want)
	}
}

func TestTheExampleOfTheFormat(t *testing.T) {
	fsys, log := memfs.New(), newLog()
	k := open(t, fsys, log)
	k.Extend(log.history.Last().Key(), archive.Range{To: 4096})
	testkit.Must(t, k.Save(t.Context()))
	page, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	data, _, err := durable.ReadChecked(fsys, "/"+File)
	testkit.Must(t, err)
	if got := hex.EncodeToString(data); !strings.Contains(strings.ReplaceAll(string(page), " ", ""), "\n"+got+"\n") {
		t.Errorf("the note is %s", got)
	}
	wantWaiting(t, open(t, fsys.CrashClone(memfs.OnlySynced), log), true)
}

func TestReadersWaitOnlyForAPastOfTheirOwnLog(t *testing.T) {
	log := newLog()
	k := open(t, memfs.New(), log)
	wantWaiting(t, k, false)
	k.Extend(log.history.Last().Key(), archive.Range{From: log.first, To: 4096})
	wantWaiting(t, k, false)
	log.first *= 2
	wantWaiting(t, k, true)
	log.history[0].ID++
	wantWaiting(t, k, false)
	log.history[0].ID--
	k.ForgetArchive()
	wantWaiting(t, k, false)
}

func TestOnlyATruncationShortensThePast(t *testing.T) {
	log := newLog()
	k, old := open(t, memfs.New(), log), log.history.Last().Key()
	wantEnd := func(to int64) {
		t.Helper()
		if got := k.Archived(); got != (archive.Range{To: to}) {
			t.Errorf("the past is %v, want it up to %d", got, to)
		}
	}
	k.Extend(old, archive.Range{To: 4096})
	k.Extend(old, archive.Range{To: 2048})
	k.Extend(old, archive.Range{From: 1024, To: 4096})
	wantEnd(4096)
	log.history = append(log.history, epochs.Entry{Epoch: 4, ID: 1, Start: 3000})
	k.Extend(old, archive.Range{To: 8192})
	wantEnd(3000)
	k.Extend(log.history.Last().Key(), archive.Range{To: 3500})
	wantEnd(3500)
}

func TestADamagedNoteGivesNothingUp(t *testing.T) {
	fsys := memfs.New()
	testkit.Must(t, durable.MkdirAll(fsys, "/tandem"))
	testkit.Must(t, durable.WriteFile(fsys, "/"+File, []byte("damaged")))
	wantWaiting(t, open(t, fsys, newLog()), true)
}

func TestAReadOfRecentMessagesDoesNotCopyTheHistory(t *testing.T) {
	k := open(t, memfs.New(), newLog())
	k.AssumeArchived("/a", 4096)
	if allocations := testing.AllocsPerRun(100, func() { UnconfiguredArchive{k}.First("T", 0) }); allocations > 0 {
		t.Errorf("a read makes %v allocations", allocations)
	}
}

func TestAnEmptyNodeThatBeginsARestoredLogKnowsItsParents(t *testing.T) {
	list := parents.Encode([]parents.Parent{
		{Log: remote.Log{ID: 7}, History: newLog().history, Range: archive.Range{To: 1024}},
	})
	fsys := memfs.New()
	testkit.Must(t, durable.MkdirAll(fsys, "/tandem"))
	testkit.Must(t, durable.WriteChecked(fsys, "/"+parents.File, list))
	restored, copied := open(t, fsys, &testLog{first: 1024}), &testLog{}
	k := open(t, memfs.New(), copied)
	k.Adopt(restored.Current())
	*copied = *newLog()
	wantWaiting(t, k, true)
	k.Extend(copied.history.Last().Key(), archive.Range{From: 1024, To: 2048})
	if state := k.Current(); state.GetLogId() != 0xab || state.GetParents() != string(list) {
		t.Errorf("the first master has the note %v", state)
	}
}
