package derived_test

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// opened is a store folder as the service opens it.
type opened struct {
	log  *commitlog.Log
	q    *queue.Set
	d    *derived.Dispatcher
	said *records
}

func openStore(t *testing.T, root string) *opened {
	t.Helper()
	l, r, err := commitlog.Open(vfs.OS(), root, commitlog.Options{BootID: "boot"})
	check(t, err)
	s := &opened{log: l, said: &records{}}
	s.q = openQueues(t, vfs.OS(), root, queue.Options{
		Clean: r.Clean, FromRocketMQ: r.Taken, Checkpoint: l.Checkpoint(), Log: slog.New(s.said),
	})
	s.d = newDispatcher(t, l, s.q)
	check(t, s.d.CatchUp(t.Context(), l.Readable().Load()))
	return s
}

func (s *opened) close(t *testing.T) {
	t.Helper()
	check(t, s.q.Close())
	check(t, s.log.Close(true))
}

// allFiles returns every file below the folders of all kinds of queues.
func allFiles(t *testing.T, root string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for _, dir := range []string{"consumequeue", "consumequeue_ext", "batchconsumequeue"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(name string, e os.DirEntry, err error) error {
			if os.IsNotExist(err) || err == nil && e.IsDir() {
				return nil
			}
			check(t, err)
			files[strings.TrimPrefix(name, root)], err = os.ReadFile(name)
			return err
		})
		check(t, err)
	}
	return files
}

// Light queues, batches, extended units: what somebody else has made stays, whether the stop before was clean or not.
func TestQueuesOfOthersKeepEveryByte(t *testing.T) {
	for _, name := range []string{"light-queues", "batch-queues", "extended-queues", "waiting"} {
		for _, clean := range []bool{true, false} {
			root := testkit.Folder(t, name)
			if !clean {
				check(t, os.WriteFile(filepath.Join(root, "abort"), nil, 0o600))
			}
			want := allFiles(t, root)
			for range 3 {
				s := openStore(t, root)
				if got := s.said.count(leftAlone); got != 0 {
					t.Errorf("%s: %d lines about queues of others", name, got)
				}
				s.close(t)
				sameFiles(t, name, allFiles(t, root), want)
			}
		}
	}
}

const leftAlone = "queues of which the log has no message are left alone, and get none here"

// unitsOf decodes the queue file with the given name below root.
func unitsOf(t *testing.T, root, name string) []queue.Unit {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, name))
	if os.IsNotExist(err) {
		return nil
	}
	check(t, err)
	var all []queue.Unit
	for ; len(b) > 0; b = b[queue.UnitSize:] {
		if u := queue.DecodeUnit(b); u.Valid() {
			all = append(all, u)
		}
	}
	return all
}

const light = "consumequeue/%LMQ%a/0/00000000000000000000"

// What a light queue has after the end of a log that was truncated would point into what comes next.
func TestLightQueuesAreTruncatedWithTheLog(t *testing.T) {
	for _, settled := range []bool{true, false} {
		for _, keep := range []int{0, 1, 40, 100} {
			root := testkit.Folder(t, "light-queues")
			all := unitsOf(t, root, light)
			if len(all) != 100 {
				t.Fatalf("%d units", len(all))
			}
			l, _, err := commitlog.Open(vfs.OS(), root, commitlog.Options{BootID: "boot"})
			check(t, err)
			q := openQueues(t, vfs.OS(), root, queue.Options{Clean: true, FromRocketMQ: true, Checkpoint: l.Checkpoint()})
			d := newDispatcher(t, l, q)
			if settled {
				check(t, d.CatchUp(t.Context(), l.End()))
			} else {
				check(t, d.Ready())
			}
			to := l.End()
			if keep < len(all) {
				to = all[keep].LogOffset
			}
			check(t, l.Truncate(to))
			check(t, d.Truncated(to))
			if got := unitsOf(t, root, light); !slices.Equal(got, all[:keep]) {
				t.Errorf("truncated at unit %d, settled %t: %d units left", keep, settled, len(got))
			}
			check(t, d.CatchUp(t.Context(), to))
			check(t, q.Close())
			check(t, l.Close(true))
			s := openStore(t, root)
			s.close(t)
			if got := unitsOf(t, root, light); !slices.Equal(got, all[:keep]) {
				t.Errorf("truncated at unit %d, settled %t, opened again: %d units left", keep, settled, len(got))
			}
		}
	}
}

// Light queues go with a log that is emptied, as all queues do that it explains.
func TestLightQueuesAfterAReset(t *testing.T) {
	for _, start := range []int64{0, 1 << 18} {
		root := testkit.Folder(t, "light-queues")
		s := openStore(t, root)
		check(t, s.log.Reset(start))
		check(t, s.d.Reset(start))
		if got := unitsOf(t, root, light); len(got) != 0 {
			t.Errorf("reset to %d: %d units left", start, len(got))
		}
		if q := s.q.Lookup("TopicL", 0); q != nil {
			t.Errorf("reset to %d: a queue of the log has units %d to %d", start, q.Min(), q.Max())
		}
		s.close(t)
	}
}

// A power loss can leave units that no summary lists, with a hole in them and beyond the end of the log.
func TestLightQueuesAfterAPowerLoss(t *testing.T) {
	root := testkit.Folder(t, "light-queues")
	all := unitsOf(t, root, light)
	b, err := os.ReadFile(filepath.Join(root, light))
	check(t, err)
	clear(b[10*queue.UnitSize : 20*queue.UnitSize])
	check(t, os.WriteFile(filepath.Join(root, light), b, 0o600))
	l, _, err := commitlog.Open(vfs.OS(), root, commitlog.Options{BootID: "boot"})
	check(t, err)
	check(t, l.Truncate(all[60].LogOffset))
	check(t, l.Close(false))
	openStore(t, root).close(t)
	if got := unitsOf(t, root, light); !slices.Equal(got, all[:60]) {
		t.Errorf("%d units, want 60", len(got))
	}
}

func TestLightQueuesAreMendedAfterARepair(t *testing.T) {
	root := testkit.Folder(t, "light-queues")
	all, l, q := unitsOf(t, root, light), loadLog(t, root), memQueues(t)
	l.show()
	d := newDispatcher(t, l, q)
	l.data[all[5].LogOffset+4] ^= 0xff
	catchUp(t, d, l)
	l.data[all[5].LogOffset+4] ^= 0xff
	_, err := d.Repair(q, all[5].LogOffset, all[5].End())
	if got := units(t, q, "%LMQ%a", 0); err != nil || !slices.Equal(got, all) {
		t.Errorf("units %v, %v", got, err)
	}
}

// A crash can end the process between the truncation of the log and that of its queues.
func TestLightQueuesAfterAnInterruptedTruncation(t *testing.T) {
	root := testkit.Folder(t, "light-queues")
	all := unitsOf(t, root, light)
	s := openStore(t, root)
	check(t, s.log.Truncate(all[30].LogOffset))
	check(t, s.q.Close())
	check(t, s.log.Close(false))
	s = openStore(t, root)
	s.close(t)
	if got := unitsOf(t, root, light); !slices.Equal(got, all[:30]) {
		t.Errorf("%d units left, want 30", len(got))
	}
}

// A queue of a plain topic that holds what no rule explains is not the dispatcher's either; the next message follows it.
func TestAPlainQueueThatTheLogDoesNotExplain(t *testing.T) {
	root := testkit.Folder(t, "light-queues")
	odd := filepath.Join(root, "consumequeue/Odd/3")
	check(t, os.MkdirAll(odd, 0o755))
	b, err := os.ReadFile(filepath.Join(root, light))
	check(t, err)
	check(t, os.WriteFile(filepath.Join(odd, filepath.Base(light)), b, 0o600))
	unknown := bytes.Repeat([]byte{0xFF, 'x'}, len(b)/2)
	check(t, os.MkdirAll(filepath.Join(root, "consumequeue/Unknown/0"), 0o755))
	check(t, os.WriteFile(filepath.Join(root, "consumequeue/Unknown/0", filepath.Base(light)), unknown, 0o600))
	want := allFiles(t, root)
	for range 2 {
		s := openStore(t, root)
		if q := s.q.Lookup("Odd", 3); q == nil || q.Min() != 100 || q.Max() != 100 {
			t.Errorf("queue Odd/3 is %v", q)
		}
		s.close(t)
		sameFiles(t, "opened and closed", allFiles(t, root), want)
	}
}

// Without RocketMQ's queues of batches the log's records say what the topic is, and the summary remembers it.
func TestBatchesGetNoPlainQueue(t *testing.T) {
	for _, known := range []bool{true, false} {
		root := testkit.Folder(t, "batch-queues")
		if !known {
			check(t, os.RemoveAll(filepath.Join(root, "batchconsumequeue")))
		}
		for range 2 {
			s := openStore(t, root)
			if !s.q.Batched("TopicQ") || s.q.Batched("TopicS") || s.q.Lookup("TopicQ", 0) != nil {
				t.Errorf("queues of batches on disk %t: TopicQ %t, TopicS %t", known, s.q.Batched("TopicQ"), s.q.Batched("TopicS"))
			}
			s.close(t)
			if _, err := os.Stat(filepath.Join(root, "consumequeue/TopicQ")); !os.IsNotExist(err) {
				t.Errorf("there is a plain queue: %v", err)
			}
		}
	}
}

// Earlier versions have made plain queues for such topics, beside which a broker does not start.
func TestPlainQueuesOfBatchesAreRemoved(t *testing.T) {
	root := testkit.Folder(t, "batch-queues")
	hidden := filepath.Join(root, "hidden")
	check(t, os.Rename(filepath.Join(root, "batchconsumequeue"), hidden))
	q := openQueues(t, vfs.OS(), root, queue.Options{})
	check(t, q.Append([]byte("TopicQ"), 0, 0, queue.Unit{LogOffset: 0, Size: 100}))
	check(t, q.Commit(100, 0))
	check(t, q.Close())
	check(t, os.Rename(hidden, filepath.Join(root, "batchconsumequeue")))
	s := openStore(t, root)
	s.close(t)
	if _, err := os.Stat(filepath.Join(root, "consumequeue/TopicQ")); !os.IsNotExist(err) {
		t.Errorf("the plain queue is there: %v", err)
	}
}

// Log files and queues that do not belong together: nothing is removed.
func TestQueuesWithoutALogStay(t *testing.T) {
	root := testkit.Folder(t, "log-elsewhere")
	want := allFiles(t, root)
	for range 2 {
		s := openStore(t, root)
		s.close(t)
		sameFiles(t, "an empty log", allFiles(t, root), want)
	}
}

// After a crash less can be readable than the log holds. Until the rest is read it is unknown where a queue begins that it has messages
// of: a reader that got its end would skip them.
func TestAQueueIsUnknownUntilTheLogIsRead(t *testing.T) {
	root := testkit.Folder(t, "waiting")
	l, _, err := commitlog.Open(vfs.OS(), root, commitlog.Options{BootID: "boot"})
	check(t, err)
	said := &records{}
	q := openQueues(t, vfs.OS(), root, queue.Options{Log: slog.New(said)})
	d := newDispatcher(t, l, q)
	want := allFiles(t, root)
	for _, readable := range []int64{0, l.End() / 8} {
		check(t, d.CatchUp(t.Context(), readable))
		if got := q.Lookup("%RETRY%gretry", 0); got != nil {
			t.Errorf("%d bytes are readable: the queue is said to have %d to %d", readable, got.Min(), got.Max())
		}
	}
	check(t, d.CatchUp(t.Context(), l.End()))
	if got := q.Lookup("%RETRY%gretry", 0); got == nil || got.Min() != 0 || got.Max() != 10 {
		t.Errorf("all is readable: the queue is %v", got)
	}
	if said.count(leftAlone) > 0 {
		t.Error("queues of the log are called those of others")
	}
	check(t, q.Close())
	check(t, l.Close(true))
	sameFiles(t, "read in parts", allFiles(t, root), want)
}

// A light queue may have messages of its own behind those of other topics. A long log is read in parts, and the log does not end where a
// part does.
func TestALightQueueWithItsOwnMessageKeepsAll(t *testing.T) {
	root := testkit.Folder(t, "light-queues")
	all := unitsOf(t, root, light)
	l, _, err := commitlog.Open(vfs.OS(), root, commitlog.Options{BootID: "boot"})
	check(t, err)
	q := openQueues(t, vfs.OS(), root, queue.Options{Clean: true})
	end := l.End()
	_, err = q.Resume(0, end)
	check(t, err)
	check(t, q.Commit(end/2, 0))
	_, err = q.Gather([]byte("%LMQ%a"), 0, int64(len(all)), end-100, 100, 0)
	check(t, err)
	check(t, q.Commit(end, 0))
	check(t, q.Close())
	check(t, l.Close(true))
	if got := unitsOf(t, root, light); !slices.Equal(got, all) {
		t.Errorf("units of the light queue have changed: %v", got[len(got)/2:])
	}
}
