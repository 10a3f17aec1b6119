package shape

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sort"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// row reads the files of a log or a queue as if they were one file. At most one of them is open at a time.
type row struct {
	dir   dir
	files []file

	open  vfs.File
	start int64 // of the open one
}

func openRow(d dir) (*row, error) {
	files, err := d.files()
	return &row{dir: d, files: files}, err
}

func (r *row) close() {
	if r.open != nil {
		_ = r.open.Close() // nothing was written
		r.open = nil
	}
}

// gap says which file between others is missing; nil: none.
func (r *row) gap(remedy string) *errdefs.Error {
	var size int64
	for _, f := range r.files {
		size = max(size, f.size)
	}
	for i, f := range r.files {
		if i > 0 && f.start > r.files[i-1].start+size {
			return mappedfile.ErrGap.With("missing", r.files[i-1].start+size).With("next", f.start).WithRemedy("%s", remedy)
		}
	}
	return nil
}

// first is the offset at which the files begin.
func (r *row) first() int64 {
	if len(r.files) == 0 {
		return 0
	}
	return r.files[0].start
}

// readAt fills p from offset; false: no file has all of it.
func (r *row) readAt(p []byte, offset int64) (bool, error) {
	i := sort.Search(len(r.files), func(i int) bool { return r.files[i].end() > offset })
	if i == len(r.files) || offset < r.files[i].start || offset+int64(len(p)) > r.files[i].end() {
		return false, nil
	}
	if start := r.files[i].start; r.open == nil || r.start != start {
		r.close()
		f, err := r.dir.fsys.OpenFile(r.dir.sub(mappedfile.Name(start)).path, os.O_RDONLY, 0)
		if err != nil {
			return false, fmt.Errorf("look at the folder: %w", err)
		}
		r.open, r.start = f, start
	}
	if n, err := r.open.ReadAt(p, offset-r.start); n < len(p) && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("look at the folder: %w", err)
	} else if n < len(p) {
		return false, nil
	}
	return true, nil
}

// unitSize is the length of an entry of a plain queue.
const unitSize = 20

// unit is an entry of a queue: where its record is in the log.
type unit struct {
	offset int64
	size   int32
	tags   int64
}

// blank is in the place of a message that was never in the log of this broker.
func (u unit) blank() bool { return u.offset == 0 && u.size == 1<<31-1 }

// queue is a plain queue: consumequeue/<topic>/<id>.
type queue struct {
	*row
	min, max int64 // units that its files hold
}

func openQueue(d queueDir) (*queue, error) {
	q := &queue{row: &row{dir: d.dir, files: d.row}}
	last := d.row[len(d.row)-1]
	q.min = q.first() / unitSize
	var err error
	q.max, err = q.search(last.start/unitSize, last.end()/unitSize, func(u unit) bool { return u.size == 0 })
	return q, err
}

// tail is the end of a queue.
type tail struct {
	queueDir

	min, max int64
	last     unit
}

// tails returns the ends of all queues that have units. It reads several at a time: there may be many thousand.
func (d dir) tails() ([]tail, error) {
	topics, err := d.list()
	if err != nil {
		return nil, err
	}
	const several = 8
	found := make([][]tail, len(topics))
	var g errgroup.Group
	g.SetLimit(several)
	for i, t := range topics {
		if t.Dir {
			g.Go(func() (err error) {
				found[i], err = d.tailsOf(t.Name)
				return err
			})
		}
	}
	err = g.Wait()
	return slices.Concat(found...), err
}

func (d dir) tailsOf(topic string) (all []tail, err error) {
	queues, err := d.queuesOf(topic)
	for _, dir := range queues {
		q, err := openQueue(dir)
		t := tail{queueDir: dir, min: q.min, max: q.max}
		if err == nil && q.min < q.max {
			t.last, err = q.unit(q.max - 1)
			all = append(all, t)
		}
		q.close()
		if err != nil {
			return nil, err
		}
	}
	return all, err
}

func (q *queue) unit(i int64) (u unit, err error) {
	var b [unitSize]byte
	if _, err := q.readAt(b[:], i*unitSize); err != nil {
		return u, err
	}
	return unit{
		int64(binary.BigEndian.Uint64(b[:])), int32(binary.BigEndian.Uint32(b[8:])), int64(binary.BigEndian.Uint64(b[12:])),
	}, nil
}

// search returns the first unit of [lo, hi) for which is says yes, hi where there is none; once it says yes it does so to the end.
func (q *queue) search(lo, hi int64, is func(unit) bool) (int64, error) {
	for lo < hi {
		mid := lo + (hi-lo)/2
		u, err := q.unit(mid)
		if err != nil {
			return 0, err
		}
		if is(u) {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	return lo, nil
}

// from returns the first unit at or behind i whose record the log, which begins at first, still has.
func (q *queue) from(i, first int64) (int64, error) {
	return q.search(min(max(i, q.min), q.max), q.max, func(u unit) bool { return !u.blank() && u.offset >= first })
}
