package keyindex

import (
	"bytes"
	"fmt"
	"math"
	"net/netip"
	"os"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

const epoch = 1_700_000_000_000

var small = Options{Layout: Layout{Slots: 7, Entries: 20}}

// memLog is a log in memory.
type memLog struct {
	data        []byte
	first, size int64
	offsets     []int64
}

func (l *memLog) FirstOffset() int64 { return l.first }
func (l *memLog) FileSize() int64    { return l.size }

func (l *memLog) View(offset int64, limit int) ([]byte, func(), error) {
	return l.data[offset:][:limit], func() {}, nil
}

func (l *memLog) records() derived.Records {
	return derived.Records{Viewer: l, End: func() int64 { return int64(len(l.data)) }}
}

func (l *memLog) put(unique, keys string, storeTime int64) int64 {
	host := netip.MustParseAddrPort("127.0.0.1:1")
	d := record.Draft{Topic: "T", BornHost: host, StoreHost: host, Body: []byte("x")}
	d.Properties = record.AppendProperty(nil, record.PropertyUniqueKey, unique)
	if keys != "" {
		d.Properties = record.AppendProperty(d.Properties, record.PropertyKeys, keys)
	}
	at, rec := int64(len(l.data)), record.Append(nil, &d, false)
	record.Stamp(rec, 0, at, storeTime)
	l.data, l.offsets = append(l.data, rec...), append(l.offsets, at)
	return at
}

func newLog() *memLog { return &memLog{size: 1 << 30} }

// fill appends n records with three keys each, one of which is "all".
func (l *memLog) fill(prefix string, n int) *memLog {
	for range n {
		i := len(l.offsets)
		l.put(fmt.Sprint(prefix, i), fmt.Sprint("k", i%5, " all"), epoch+700*int64(i))
	}
	return l
}

// keep truncates the log after n records.
func (l *memLog) keep(n int) int64 {
	to := l.offsets[n]
	l.data, l.offsets = slices.Clone(l.data[:to]), slices.Clone(l.offsets[:n])
	return to
}

// feed adds the log from an offset on, and flushes.
func feed(x *Index, l *memLog, from int64) error {
	for {
		next, err := l.records().Scan(from, x.Add)
		if err == nil {
			err = x.Commit(next)
		}
		if err != nil {
			return err
		}
		if next == from {
			return x.Flush()
		}
		from = next
	}
}

// build brings the index in a folder up to date, and returns where it resumed.
func build(t testing.TB, fsys vfs.FS, root string, o Options, l *memLog) (*Index, int64) {
	t.Helper()
	x := New(fsys, root, o)
	from, err := x.Resume(t.Context(), l.records())
	testkit.Must(t, err)
	testkit.Must(t, feed(x, l, from))
	return x, from
}

func contents(t testing.TB, d folder) (all [][]byte) {
	t.Helper()
	files, err := d.list()
	testkit.Must(t, err)
	for _, f := range files {
		b, err := durable.ReadFile(d.fsys, d.path(f.Name))
		testkit.Must(t, err)
		all = append(all, b)
	}
	return all
}

// sameAsNew compares the files with those that the log alone gives.
func sameAsNew(t testing.TB, what any, x *Index, l *memLog) {
	t.Helper()
	fresh, _ := build(t, memfs.New(), "/", small, l)
	if got, want := contents(t, x.folder), contents(t, fresh.folder); !slices.EqualFunc(got, want, bytes.Equal) {
		t.Fatalf("%v: the files are\n%x, want\n%x", what, got, want)
	}
	if got := find(t, x, l, query("all")); !slices.Equal(got, l.offsets) {
		t.Fatalf("%v: found %v, want %v", what, got, l.offsets)
	}
}

func query(key string) Query {
	return Query{Topic: "T", Key: key, To: math.MaxInt64, Before: math.MaxInt64}
}

// find returns the offsets of the records that match, oldest first.
func find(t testing.TB, x *Index, l *memLog, q Query) (found []int64) {
	t.Helper()
	testkit.Must(t, x.Find(t.Context(), q, func(offset int64) bool {
		testkit.Must(t, l.records().At(offset, func(v *record.View) {
			if q.Matches(v) {
				found = slices.Insert(found, 0, offset)
			}
		}))
		return true
	}))
	return found
}

func overwrite(x *Index, file int, pos int64, b []byte) error {
	return x.withFile(x.files[file].Name, os.O_RDWR, func(h vfs.File) error {
		_, err := h.WriteAt(b, pos)
		return err
	})
}
