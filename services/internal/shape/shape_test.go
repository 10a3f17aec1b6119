package shape_test

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// write makes a file and the folders above it.
func write(t *testing.T, data string, name ...string) {
	t.Helper()
	file := filepath.Join(name...)
	testkit.Must(t, os.MkdirAll(filepath.Dir(file), 0o755))
	testkit.Must(t, os.WriteFile(file, []byte(data), 0o600))
}

// database makes what every RocksDB database has.
func database(t *testing.T, dir ...string) {
	t.Helper()
	write(t, "MANIFEST-000005\n", append(dir, "CURRENT")...)
	write(t, "x", append(dir, "MANIFEST-000005")...)
}

// ledgerOf makes the folder of a DLedger node with an entry for each body.
func ledgerOf(t *testing.T, dir string, bodies ...[]byte) {
	t.Helper()
	data, index := make([]byte, 0, 8192), make([]byte, 0, 3200)
	for i, body := range bodies {
		pos, size := uint64(len(data)), uint32(48+len(body))
		head := make([]byte, 48)
		binary.BigEndian.PutUint32(head, 1)
		binary.BigEndian.PutUint32(head[4:], size)
		binary.BigEndian.PutUint64(head[8:], uint64(i))
		binary.BigEndian.PutUint64(head[24:], pos)
		binary.BigEndian.PutUint32(head[44:], uint32(len(body)))
		data = append(append(data, head...), body...)
		unit := binary.BigEndian.AppendUint32(nil, 1)
		unit = binary.BigEndian.AppendUint64(unit, pos)
		unit = binary.BigEndian.AppendUint32(unit, size)
		unit = binary.BigEndian.AppendUint64(unit, uint64(i))
		index = append(index, binary.BigEndian.AppendUint64(unit, 0)...)
	}
	write(t, string(data[:8192]), dir, "data", mappedfile.Name(0))
	write(t, string(index[:3200]), dir, "index", mappedfile.Name(0))
	write(t, "voteLeader=n0\ncurrTerm=1\n", dir, "currterm")
}

// records returns the first records of the store's log.
func records(t *testing.T, store string, n int) (all [][]byte) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(store, "commitlog", mappedfile.Name(0)))
	testkit.Must(t, err)
	for range n {
		size := binary.BigEndian.Uint32(b)
		all, b = append(all, b[:size]), b[size:]
	}
	return all
}

// setMagic gives the first n records of the log another magic.
func setMagic(t *testing.T, store string, n int, magic uint32) {
	t.Helper()
	file := filepath.Join(store, "commitlog", mappedfile.Name(0))
	b, err := os.ReadFile(file)
	testkit.Must(t, err)
	for at := 0; n > 0; n-- {
		binary.BigEndian.PutUint32(b[at+4:], magic)
		at += int(binary.BigEndian.Uint32(b[at:]))
	}
	testkit.Must(t, os.WriteFile(file, b, 0o600))
}

// touch says in the checkpoint that a broker has used the folder after Tandem, or Tandem after the broker.
func touch(t *testing.T, store string, byTandem bool) {
	t.Helper()
	file := filepath.Join(store, "checkpoint")
	b, err := os.ReadFile(file)
	testkit.Must(t, err)
	copy(b[4064:], "TANDEM01")
	copy(b[4080:], b[:8])
	if !byTandem {
		b[7]++
	}
	testkit.Must(t, os.WriteFile(file, b, 0o600))
	write(t, "x", store, "tandem", "lineage")
}

func remove(t *testing.T, name ...string) {
	t.Helper()
	testkit.Must(t, os.RemoveAll(filepath.Join(name...)))
}

func TestStore(t *testing.T) {
	t.Parallel()
	elsewhere := func(link string) func(*testing.T, string) string {
		return func(t *testing.T, dir string) string {
			testkit.Must(t, os.Symlink(strings.ReplaceAll(link, "DIR", filepath.Dir(dir)),
				filepath.Join(dir, "commitlog")))
			return dir
		}
	}
	below := func(names ...string) func(*testing.T, string) string {
		return func(_ *testing.T, dir string) string { return filepath.Join(append([]string{dir}, names...)...) }
	}
	master := func(change func(t *testing.T, log string)) func(*testing.T, string) string {
		return func(t *testing.T, _ string) string {
			dir := filepath.Join(testkit.Golden(t, "rocketmq-5.3.3"), "master")
			change(t, filepath.Join(dir, "commitlog"))
			return dir
		}
	}
	for name, tc := range map[string]struct {
		folder string
		change func(t *testing.T, dir string) string // returns the folder to look at
		reason string                                // empty: it is taken
		says   string                                // in the error, or in a note
	}{
		"plain":                    {"queue-numbers", below(), "", ""},
		"a database without data":  {"offsets-of-5.5", below(), "", ""},
		"light queues":             {"light-queues", below(), "", "2 light queues"},
		"topics of type BatchCQ":   {"batch-queues", below(), "", "TopicQ"},
		"written by Tandem":        {"queues-behind", below(), "", ""},
		"a broker in DLedger mode": {"dledger-mode", below(), "DLEDGER_MODE", "dledger-n0"},
		"a broker with RocksDB":    {"rocksdb", below(), "QUEUES_IN_ROCKSDB", "consumequeue"},
		"log elsewhere":            {"log-elsewhere", below(), "LOG_ELSEWHERE", "storePathCommitLog"},
		"log linked":               {"log-elsewhere", elsewhere("DIR/disk2-commitlog"), "", ""},
		"log linked, relative":     {"log-elsewhere", elsewhere("../disk2-commitlog"), "", ""},
		"log linked, not mounted":  {"log-elsewhere", elsewhere("/not/mounted"), "NO_FOLDER", "mount the disk"},
		"queues linked, not mounted": {"queue-numbers", func(t *testing.T, dir string) string {
			remove(t, dir, "consumequeue")
			testkit.Must(t, os.Symlink("/not/mounted", filepath.Join(dir, "consumequeue")))
			return dir
		}, "NO_FOLDER", "mount the disk"},
		"queues in one file": {"queue-numbers", func(t *testing.T, dir string) string {
			remove(t, dir, "consumequeue")
			write(t, "x", dir, "consumequeue")
			return dir
		}, "NO_FOLDER", "is a file"},
		"the log of DLedger linked in": {"dledger-mode", func(t *testing.T, dir string) string {
			testkit.Must(t, os.Rename(filepath.Join(dir, "dledger-n0"), filepath.Join(dir, "..", "n0")))
			testkit.Must(t, os.Symlink("../n0/data", filepath.Join(dir, "commitlog")))
			return dir
		}, "DLEDGER_MODE", "commitlog"},
		"the commitlog folder itself": {"queue-numbers", below("commitlog"), "WRONG_FOLDER", "store"},
		"the tables themselves":       {"queue-numbers", below("config"), "WRONG_FOLDER", "store"},
		"the queues themselves":       {"queue-numbers", below("consumequeue"), "WRONG_FOLDER", "store"},
		"the folder around the store": {"queue-numbers", below(".."), "WRONG_FOLDER", "store"},
		"around one without a log":    {"log-elsewhere", below(".."), "WRONG_FOLDER", "store"},
		"an empty commitlog": {"log-elsewhere", func(t *testing.T, dir string) string {
			testkit.Must(t, os.Mkdir(filepath.Join(dir, "commitlog"), 0o755))
			return dir
		}, "LOG_ELSEWHERE", "rmdir"},
		"a log that was begun here and went on elsewhere": {"log-elsewhere", func(t *testing.T, dir string) string {
			write(t, string(make([]byte, 262144)), dir, "commitlog", mappedfile.Name(0))
			return dir
		}, "LOG_ELSEWHERE", "another folder"},
		"neither log nor queues, but a checkpoint": {"log-elsewhere", func(t *testing.T, dir string) string {
			remove(t, dir, "consumequeue")
			return dir
		}, "LOG_ELSEWHERE", "storePathCommitLog"},
		"queues elsewhere": {"queue-numbers", func(t *testing.T, dir string) string {
			remove(t, dir, "consumequeue")
			return dir
		}, "", "without storePathConsumeQueue"},
		"the first files removed by age": {"", master(func(t *testing.T, log string) {
			remove(t, log, mappedfile.Name(0))
			remove(t, log, mappedfile.Name(256<<10))
		}), "", ""},
		"the last file elsewhere": {"", master(func(t *testing.T, log string) { remove(t, log, mappedfile.Name(3*256<<10)) }), "LOG_INCOMPLETE", "storePathCommitLog"},
		"a file between elsewhere": {"", master(func(t *testing.T, log string) {
			remove(t, log, mappedfile.Name(256<<10))
		}), "FILE_MISSING", "storePathCommitLog"},
		"DLedger mode": {"queue-numbers", func(t *testing.T, dir string) string {
			ledgerOf(t, filepath.Join(dir, "dledger-n0"), records(t, dir, 3)...)
			remove(t, dir, "commitlog")
			return dir
		}, "DLEDGER_MODE", "dledger-n0"},
		"converted to DLedger, another name": {"queue-numbers", func(t *testing.T, dir string) string {
			ledgerOf(t, filepath.Join(dir, "n0"), records(t, dir, 3)...)
			return dir
		}, "DLEDGER_MODE", "n0"},
		"DLedger mode, entries elsewhere": {"queue-numbers", func(t *testing.T, dir string) string {
			ledgerOf(t, filepath.Join(dir, "dledger-n0"), records(t, dir, 3)...)
			remove(t, dir, "dledger-n0", "data")
			return dir
		}, "DLEDGER_MODE", "dledger-n0"},
		"a ledger beside the store": {"queue-numbers", func(t *testing.T, dir string) string {
			ledgerOf(t, filepath.Join(dir, "ledger"), []byte("one"), []byte("another one"))
			return dir
		}, "", ""},
		"a DLedger node": {"queue-numbers", func(t *testing.T, dir string) string {
			ledgerOf(t, filepath.Join(dir, "n0"), []byte("one"))
			return filepath.Join(dir, "n0")
		}, "WRONG_FOLDER", "DLedger"},
		"queues in RocksDB": {"queue-numbers", func(t *testing.T, dir string) string {
			database(t, dir, "consumequeue")
			return dir
		}, "QUEUES_IN_ROCKSDB", "storage adopt"},
		"tables in RocksDB": {"queue-numbers", func(t *testing.T, dir string) string {
			database(t, dir, "config", "rdb")
			return dir
		}, "TABLES_IN_ROCKSDB", "rocksDBConfigToJson"},
		"queues in RocksDB, adopted": {"queue-numbers", func(t *testing.T, dir string) string {
			database(t, dir, "consumequeue")
			write(t, "QUEUES_IN_ROCKSDB\n", dir, shape.AdoptedFile)
			return dir
		}, "", ""},
		"queues in RocksDB, used by Tandem before": {"queue-numbers", func(t *testing.T, dir string) string {
			database(t, dir, "consumequeue")
			touch(t, dir, true)
			return dir
		}, "", ""},
		"used by Tandem, then by a broker whose log is elsewhere": {"log-elsewhere", func(t *testing.T, dir string) string {
			touch(t, dir, false)
			return dir
		}, "LOG_ELSEWHERE", ""},
		"timers in RocksDB": {"offsets-of-5.5", func(t *testing.T, dir string) string {
			write(t, "x", dir, "rocksdbstore", "000012.sst")
			return dir
		}, "", "rocksdbstore/"},
		"controller mode": {"queue-numbers", func(t *testing.T, dir string) string {
			write(t, "x", dir, "epochFileCheckpoint")
			return dir
		}, "", "controller mode"},
		"a newer format": {"queue-numbers", func(t *testing.T, dir string) string {
			setMagic(t, dir, 40, 0xDAA320AF)
			return dir
		}, "NEWER_FORMAT", "DAA320AF"},
		"a newer format at the end": {"queue-numbers", func(t *testing.T, dir string) string {
			setMagic(t, dir, 40, 0xDAA320AF)
			setMagic(t, dir, 20, 0xDAA320A7)
			return dir
		}, "NEWER_FORMAT", "DAA320AF"},
		"a damaged magic": {"queue-numbers", func(t *testing.T, dir string) string {
			setMagic(t, dir, 1, 0xDAA320AF)
			return dir
		}, "", ""},
		"missing": {"queue-numbers", below("none"), "", ""},
		"empty":   {"", func(t *testing.T, _ string) string { return t.TempDir() }, "", ""},
		"the root of a disk": {"", func(t *testing.T, _ string) string {
			dir := t.TempDir()
			testkit.Must(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
			return dir
		}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := ""
			if tc.folder != "" {
				dir = testkit.Folder(t, tc.folder)
			}
			dir = tc.change(t, dir)
			before := map[string]string{}
			if _, err := os.Stat(dir); err == nil {
				before = testkit.Tree(t, dir)
			}
			f, err := shape.Store(vfs.OS(), dir)
			testkit.Must(t, err)
			if got := errdefs.ReasonOf(f.Err()); got != tc.reason {
				t.Fatalf("reason %q, want %q: %v", got, tc.reason, f.Err())
			}
			said := strings.Join(f.Notes, "\n")
			if err := f.Err(); err != nil {
				said = err.Error()
				if errdefs.As(err).Remedy == "" {
					t.Errorf("no remedy: %v", err)
				}
			}
			if !strings.Contains(said, tc.says) || tc.reason == "" && tc.says == "" && said != "" {
				t.Errorf("says %q, want %q in it", said, tc.says)
			}
			if len(before) > 0 && !maps.Equal(before, testkit.Tree(t, dir)) {
				t.Error("the look has changed the folder")
			}
		})
	}
}

func TestWaiting(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]shape.Waiting{
		"queue-numbers": {},
		"waiting":       {Delayed: 6},
		"timers":        {Timed: 5, Half: 4, Popped: 2},
	} {
		if f, err := shape.Store(vfs.OS(), testkit.Folder(t, name)); err != nil || f.Waiting != want {
			t.Errorf("%s: %+v, %v; want %+v", name, f.Waiting, err, want)
		}
	}
	dir := testkit.Folder(t, "timers") // what is not in the timer's log yet is in its queue
	remove(t, dir, "timerlog")
	if f, err := shape.Store(vfs.OS(), dir); err != nil || f.Waiting.Timed != 10 {
		t.Errorf("without timerlog/: %+v, %v", f.Waiting, err)
	}
	dir = testkit.Folder(t, "waiting")
	remove(t, dir, "config", "delayOffset.json")
	if f, err := shape.Store(vfs.OS(), dir); err != nil || f.Waiting.Delayed != 16 {
		t.Errorf("without delayOffset.json: %+v, %v", f.Waiting, err)
	}
}

// A folder that Tandem has used before is opened whatever its form, and says so.
func TestWarning(t *testing.T) {
	t.Parallel()
	dir := testkit.Folder(t, "queue-numbers")
	database(t, dir, "consumequeue")
	if f, err := shape.Store(vfs.OS(), dir); err != nil || f.Adoptable() == nil || f.Warning() != nil {
		t.Errorf("%+v, %v", f, err)
	}
	touch(t, dir, true)
	if f, err := shape.Store(vfs.OS(), dir); err != nil || f.Adoptable() != nil || !errors.Is(f.Warning(), shape.ErrQueuesInRocksDB) {
		t.Errorf("%+v, %v", f, err)
	}
}

func TestTables(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"topics", "subscriptionGroups", "consumerOffsets", "rdb"} {
		dir := testkit.Folder(t, "queue-numbers")
		testkit.Must(t, os.Mkdir(filepath.Join(dir, "config", name), 0o755)) // brokers of 5.5 have empty ones
		if f, err := shape.Tables(vfs.OS(), dir); err != nil || f.Err() != nil {
			t.Errorf("an empty %s: %v, %v", name, f.Err(), err)
		}
		database(t, dir, "config", name)
		if f, err := shape.Tables(vfs.OS(), dir); err != nil || !errors.Is(f.Err(), shape.ErrTablesInRocksDB) {
			t.Errorf("%s: %v, %v", name, f.Err(), err)
		}
		testkit.Must(t, os.Mkdir(filepath.Join(dir, "config", "tandem"), 0o755))
		if f, err := shape.Tables(vfs.OS(), dir); err != nil || f.Err() != nil || f.Warning() == nil {
			t.Errorf("%s, used before: %v, %v", name, f.Err(), err)
		}
	}
	dir := testkit.Folder(t, "queue-numbers")
	for below, want := range map[string]error{"": nil, "none": nil, "config": shape.ErrOtherLevel, "commitlog": shape.ErrOtherLevel, "..": shape.ErrOtherLevel} {
		if f, err := shape.Tables(vfs.OS(), filepath.Join(dir, below)); err != nil || !errors.Is(f.Err(), want) {
			t.Errorf("%q: %v, %v; want %v", below, f.Err(), err, want)
		}
	}
}

func TestLedger(t *testing.T) {
	t.Parallel()
	store := testkit.Folder(t, "queue-numbers")
	messages := records(t, store, 2)
	blank := func(dir string, size uint32) {
		file := filepath.Join(dir, "data", mappedfile.Name(0))
		b, err := os.ReadFile(file)
		testkit.Must(t, err)
		b = append(binary.BigEndian.AppendUint32([]byte{255, 255, 255, 255}, size), make([]byte, len(b)-8)...)
		testkit.Must(t, os.WriteFile(file, b, 0o600))
	}
	for name, tc := range map[string]struct {
		bodies [][]byte
		change func(dir string) string
		want   error
	}{
		"plain":                    {[][]byte{[]byte("one"), []byte("a longer one")}, nil, nil},
		"of a broker":              {messages, nil, shape.ErrBrokerLog},
		"of a broker, no-op first": {append([][]byte{nil}, messages...), nil, shape.ErrBrokerLog},
		"a snapshot": {[][]byte{[]byte("one")}, func(dir string) string {
			write(t, "x", dir, "snapshot", "snapshot_9", "snapshot_meta")
			return dir
		}, shape.ErrSnapshot},
		"an empty folder of snapshots": {[][]byte{[]byte("one")}, func(dir string) string {
			testkit.Must(t, os.Mkdir(filepath.Join(dir, "snapshot"), 0o755))
			return dir
		}, nil},
		"begins behind a snapshot": {[][]byte{[]byte("one")}, func(dir string) string {
			blank(dir, 4096)
			return dir
		}, shape.ErrSnapshot},
		"a file that is closed at once": {[][]byte{[]byte("one")}, func(dir string) string {
			blank(dir, 8192)
			return dir
		}, nil},
		"entries elsewhere": {[][]byte{[]byte("one")}, func(dir string) string {
			remove(t, dir, "data")
			return dir
		}, shape.ErrDataElsewhere},
		"a part of the entries elsewhere": {[][]byte{[]byte("one")}, func(dir string) string {
			write(t, string(make([]byte, 8192)), dir, "data", mappedfile.Name(2*8192))
			return dir
		}, mappedfile.ErrGap},
		"used before": {messages, func(dir string) string {
			write(t, "x", dir, "tandem", "log")
			return dir
		}, nil},
		"the entries themselves": {[][]byte{[]byte("one")}, func(dir string) string { return filepath.Join(dir, "data") }, shape.ErrOtherLevel},
		"the folder around":      {[][]byte{[]byte("one")}, filepath.Dir, shape.ErrOtherLevel},
		"a store":                {nil, func(string) string { return store }, shape.ErrOtherLevel},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "dledger-n0")
			ledgerOf(t, dir, tc.bodies...)
			if tc.change != nil {
				dir = tc.change(dir)
			}
			before := testkit.Tree(t, dir)
			if f, err := shape.Ledger(vfs.OS(), dir); err != nil || !errors.Is(f.Err(), tc.want) {
				t.Errorf("%v, %v; want %v", f.Err(), err, tc.want)
			}
			if !maps.Equal(before, testkit.Tree(t, dir)) {
				t.Error("the look has changed the folder")
			}
		})
	}
	golden := testkit.Golden(t, "dledger-0.3.1.2")
	for _, node := range []string{"dledger-n0", "dledger-n1", "dledger-n2"} {
		if f, err := shape.Ledger(vfs.OS(), filepath.Join(golden, node)); err != nil || f.Err() != nil || !f.Foreign {
			t.Errorf("%s: %+v, %v", node, f, err)
		}
	}
}

// locked is a file system in which one folder cannot be read.
type locked struct {
	vfs.FS
	name string
}

func (l locked) ReadDir(dir string) ([]vfs.Info, error) {
	if filepath.Base(dir) == l.name {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: fs.ErrPermission}
	}
	return l.FS.ReadDir(dir)
}

// What cannot be read is not taken for what is not there.
func TestAFolderThatCannotBeRead(t *testing.T) {
	t.Parallel()
	dir := testkit.Folder(t, "queue-numbers")
	for _, name := range []string{"store", "commitlog", "consumequeue"} {
		if _, err := shape.Store(locked{vfs.OS(), name}, dir); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, name := range []string{"config", "topics"} {
		if _, err := shape.Tables(locked{vfs.OS(), name}, dir); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTopics(t *testing.T) {
	t.Parallel()
	dir := testkit.Folder(t, "batch-queues")
	got, err := shape.Topics(vfs.OS(), dir)
	testkit.Must(t, err)
	if got["TopicQ"] != (shape.Topic{ReadQueues: 2, WriteQueues: 2, Perm: 6, Batch: true}) || got["TopicS"] != (shape.Topic{ReadQueues: 4, WriteQueues: 4, Perm: 6}) {
		t.Errorf("%+v", got)
	}
	file := filepath.Join(dir, "config", "topics.json")
	testkit.Must(t, os.Rename(file, file+".bak"))
	write(t, "{\"topicConfigTable\":{\"Top", file)
	if again, err := shape.Topics(vfs.OS(), dir); err != nil || !maps.Equal(got, again) {
		t.Errorf("from the backup: %v, %v", again, err)
	}
	write(t, "{", file+".bak")
	if _, err := shape.Topics(vfs.OS(), dir); err == nil || !strings.Contains(err.Error(), "topics.json.bak") {
		t.Errorf("both broken: %v", err)
	}
	if got, err := shape.Topics(vfs.OS(), t.TempDir()); got != nil || err != nil {
		t.Errorf("none: %v, %v", got, err)
	}
}

func TestNoteBack(t *testing.T) {
	t.Parallel()
	dir := testkit.Folder(t, "queue-numbers")
	f, err := shape.Store(vfs.OS(), dir)
	testkit.Must(t, err)
	f.NoteBack(vfs.OS(), dir)
	if len(f.Notes) > 0 {
		t.Errorf("before a put: %q", f.Notes)
	}
	for _, q := range []string{"TopicA/7", "TopicNew/0", "%RETRY%g/0"} {
		write(t, "x", dir, "consumequeue", filepath.FromSlash(q), mappedfile.Name(0))
	}
	f.NoteBack(vfs.OS(), dir)
	if !slices.ContainsFunc(f.Notes, func(n string) bool { return strings.Contains(n, ": TopicA (8), TopicNew (1);") }) {
		t.Errorf("%q", f.Notes)
	}
}
