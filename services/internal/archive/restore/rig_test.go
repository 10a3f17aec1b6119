package restore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// Each file of the log has four records of 120 bytes, and a blank one.
const (
	fileSize   = 500
	recordSize = 120
	dir        = "/node"
)

// offsetOf returns the log offset of record i, whose store time is 10 * (i + 1).
func offsetOf(i int) int64 { return int64(i/4*fileSize + i%4*recordSize) }

// master writes an archive.
type master struct {
	t        *testing.T
	bucket   *buckettest.Bucket
	archive  *remote.Archive
	log      []byte
	epoch    epochs.Key
	accounts []byte
	began    int64        // the time of the next epoch object
	notes    object.Notes // zero for a master of version 0.5.0
}

func newMaster(t *testing.T, b *buckettest.Bucket, broker string, id uint64) *master {
	m := &master{t: t, bucket: b, archive: remote.New(b, remote.Log{Cluster: "c", Broker: broker, ID: id})}
	for i := range 16 {
		m.log = record.Append(m.log, &record.Draft{Topic: "TU"[i%2:][:1], Body: make([]byte, 8)}, true)
		record.Stamp(m.log[offsetOf(i):], int64(i/2), offsetOf(i), int64(10*(i+1)))
		if i%4 == 3 {
			m.log = append(record.AppendBlank(m.log, 20), make([]byte, 12)...)
		}
	}
	m.announce(epochs.History{{Epoch: 1, ID: id}})
	return m
}

// usual has two files in segments and six records in tails. The last point lacks the first file and the last tail.
func usual(t *testing.T) *master {
	m := newMaster(t, buckettest.New(), "a", 1)
	m.segment(0, 4)
	m.segment(4, 8)
	m.tail(8, 10)
	m.tail(10, 12)
	m.tail(12, 14)
	m.point(0, 2)
	m.point(0, 6)
	m.point(4, 12)
	return m
}

// name is for the records from one up to another, at the store time of the last one.
func (m *master) name(kind archive.Kind, from, to int) archive.Name {
	r := archive.Range{From: offsetOf(from), To: offsetOf(to)}
	return archive.Name{Kind: kind, Range: r, Epoch: m.epoch, Time: int64(10 * to)}
}

func (m *master) write(n archive.Name, body []byte) {
	_, _, err := m.archive.Write(m.t.Context(), n, body)
	testkit.Must(m.t, err)
}

func (m *master) announce(h epochs.History) {
	m.epoch = h.Last().Key()
	m.write(archive.Name{Kind: archive.KindEpoch, Epoch: m.epoch, Time: m.began}, object.EncodeHistory(h))
}

func (m *master) tail(from, to int) {
	m.write(m.name(archive.KindTail, from, to), m.log[offsetOf(from):offsetOf(to)])
}

func (m *master) segment(from, to int) {
	_, err := m.archive.WriteSegment(m.t.Context(), m.name(archive.KindIndex, from, to),
		bytes.NewReader(m.log[offsetOf(from):]), func(topic string) int64 { return int64(topic[0]) }, new(object.Buffers))
	testkit.Must(m.t, err)
}

func table(epoch, point int) string {
	return fmt.Sprintf(`{"dataVersion":{"stateVersion":%d},"point":%d}`, epoch, point)
}

func (m *master) point(from, to int) {
	p := object.Point{FileSize: fileSize, Tables: map[string][]byte{}, Accounts: m.accounts, Notes: m.notes}
	for _, name := range newfolder.Tables {
		p.Tables[name] = []byte(table(5, to))
	}
	if from > 0 {
		p.Starts = []object.Start{{Topic: "T", Offset: int64(from / 2)}}
	}
	m.write(m.name(archive.KindPoint, from, to), p.Encode())
}

// key returns the key of an object of a kind that ends before a record.
func (m *master) key(kind archive.Kind, to int) string {
	for _, key := range slices.Sorted(maps.Keys(m.bucket.Objects())) {
		_, name, _ := strings.Cut(key, "/v1/")
		if n, _ := archive.Parse(name); n.Kind == kind && n.To == offsetOf(to) {
			return key
		}
	}
	m.t.Fatalf("no %s ends before record %d", kind, to)
	return ""
}

// harms are what can happen to an object.
var harms = map[string]func(m *master, key string){
	"missing":   func(m *master, key string) { m.bucket.Delete(m.t.Context(), key) },
	"shortened": func(m *master, key string) { m.bucket.Put(m.t.Context(), key, m.bucket.Objects()[key][:40]) },
	"changed": func(m *master, key string) {
		data := bytes.Clone(m.bucket.Objects()[key])
		data[len(data)-1] ^= 1
		m.bucket.Put(m.t.Context(), key, data)
	},
}

// options are for a restore to a time, or with 0 to the end.
func (m *master) options(fsys vfs.FS, ms int64) Options {
	o := Options{Source: Source{Bucket: m.bucket}, FS: fsys, Folder: dir}
	if ms != 0 {
		o.Time = time.UnixMilli(ms)
	}
	return o
}

// restores checks that a restore gives the records from one up to another, and the tables of a point, durably.
func (m *master) restores(o Options, from, to, point int) Result {
	m.t.Helper()
	r, err := Run(m.t.Context(), o)
	testkit.Must(m.t, err)
	if r.First != offsetOf(from) || r.End != offsetOf(to) || r.TablesTime.UnixMilli() != int64(10*point) {
		m.t.Errorf("%+v, want the records %d to %d and point %d", r, from, to, point)
	}
	m.has(o.FS.(*memfs.FS).CrashClone(memfs.OnlySynced), from, to, point)
	return r
}

func (m *master) has(fsys vfs.FS, from, to, point int) {
	m.t.Helper()
	want := map[string]string{}
	for at := offsetOf(from); at < offsetOf(to) || at == offsetOf(from); at += fileSize {
		file := make([]byte, fileSize)
		copy(file, m.log[at:offsetOf(to)])
		want[newfolder.LogFile(at)] = string(file)
	}
	for _, name := range newfolder.Tables {
		want["config/"+name] = table(0, point)
	}
	got := map[string]string{}
	for _, sub := range []string{"commitlog", "config"} {
		files, _ := fsys.ReadDir(dir + "/" + sub)
		for _, f := range files {
			if data, err := durable.ReadFile(fsys, dir+"/"+sub+"/"+f.Name); err == nil && !f.Dir {
				got[sub+"/"+f.Name] = string(data)
			}
		}
	}
	if !maps.Equal(got, want) {
		m.t.Errorf("the folder differs from the records %d to %d: %v", from, to, slices.Sorted(maps.Keys(got)))
	}
	starts, _, _ := durable.ReadChecked(fsys, dir+"/tandem/starts")
	lines := fmt.Sprintf("dispatched %d\n%d %[2]d 0 T\n", offsetOf(from), from/2)
	if strings.HasSuffix(string(starts), lines) != (from > 0) {
		m.t.Errorf("the starts are %q", starts)
	}
	if unfinished(m.t, fsys) {
		m.t.Error("no node starts on the folder")
	}
}

// unfinished reports whether a storage and a config sync node both refuse the folder.
func unfinished(t *testing.T, fsys vfs.FS) bool {
	t.Helper()
	store, err := shape.Store(fsys, dir)
	testkit.Must(t, err)
	if !errors.Is(store.Err(), shape.ErrRestoreUnfinished) {
		return false
	}
	tables, err := shape.Tables(fsys, dir)
	testkit.Must(t, err)
	return errors.Is(tables.Err(), shape.ErrRestoreUnfinished)
}

// fails checks the error of a restore, and that no node starts on what it has left. lastGood is 0 for none.
func (m *master) fails(o Options, want error, lastGood int64) {
	m.t.Helper()
	_, err := Run(m.t.Context(), o)
	text := ""
	if lastGood != 0 {
		text = timeText(lastGood)
	}
	if !errors.Is(err, want) || errdefs.As(err).Meta[lastGoodKey] != text {
		m.t.Errorf("got %v; want %v, and the last good time %q", err, want, text)
	}
	if _, err := o.FS.Stat(dir); err == nil && !unfinished(m.t, o.FS) {
		m.t.Error("a node would start on the folder of a failed restore")
	}
}
