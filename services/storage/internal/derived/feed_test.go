package derived_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// listIndex is an index of the offsets of all records.
type listIndex struct {
	gate chan struct{} // Commit waits until it is closed; may be nil

	mu                      sync.Mutex
	from                    int64
	added, visible, flushed []int64
	resumes                 int
	fail                    error // of Commit
}

func (x *listIndex) with(f func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	f()
}

func (x *listIndex) Resume(context.Context, derived.Records) (int64, error) {
	x.with(func() { x.added, x.visible = nil, nil; x.resumes++ })
	return x.from, nil
}

func (x *listIndex) Add(v *record.View) { x.added = append(x.added, v.PhysicalOffset) }

func (x *listIndex) Commit(int64) (err error) {
	if x.gate != nil {
		<-x.gate
	}
	x.with(func() {
		if err = x.fail; err == nil {
			x.visible = slices.Clone(x.added)
		}
	})
	return err
}

func (x *listIndex) Flush() error {
	x.with(func() { x.flushed = x.visible })
	return nil
}

func (x *listIndex) Truncate(_ context.Context, offset int64) error {
	x.added = slices.DeleteFunc(x.added, func(at int64) bool { return at >= offset })
	return x.Commit(offset)
}

func (x *listIndex) DropBefore(offset int64) error {
	x.added = slices.DeleteFunc(x.added, func(at int64) bool { return at < offset })
	return x.Commit(offset)
}

func (x *listIndex) expect(t *testing.T, f *derived.Feed, want []int64) {
	t.Helper()
	var got []int64
	check(t, f.Read(t.Context(), func() error { x.with(func() { got = x.visible }); return nil }))
	if !slices.Equal(got, want) {
		t.Fatalf("the index has %v, want %v", got, want)
	}
}

// runUntilStop runs the dispatcher until stop is called, or the test ends.
func runUntilStop(t *testing.T, d *derived.Dispatcher) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- d.Run(ctx) }()
	stop = sync.OnceFunc(func() { cancel(); check(t, <-done) })
	t.Cleanup(stop)
	return stop
}

// putMore appends n readable messages to those at the offsets.
func putMore(l *fakeLog, offsets []int64, n, body int) []int64 {
	for range n {
		offsets = append(offsets, l.put(msg{topic: "T", at: int64(len(offsets)), body: body}))
	}
	l.show()
	return offsets
}

func TestEachIndexResumesAtItsOwnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLog(2<<20, 0)
		at := putMore(l, putMore(l, nil, 10, 100), 2, 1200<<10) // larger than a window, and in two files
		at = append(at, l.put(msg{topic: "T", sysFlag: record.TransactionRollback}))
		l.data[at[3]+4] ^= 0xff
		at = slices.Delete(at, 3, 4)
		last := l.put(msg{topic: "U"})
		l.Readable().Advance(last + 10)
		d := newDispatcher(t, l, memQueues(t))
		a, b := &listIndex{}, &listIndex{from: at[5]}
		fa, fb := d.Add("a", a, derived.AtOnce), d.Add("b", b, derived.AtFirstRead)
		stop := runUntilStop(t, d)
		time.Sleep(time.Minute) //nolint:forbidigo // the clock of the bubble
		synctest.Wait()
		if !slices.Equal(a.flushed, at) || b.resumes != 0 {
			t.Errorf("without a reader a has flushed %v, and b was resumed %d times", a.flushed, b.resumes)
		}
		a.expect(t, fa, at)
		b.expect(t, fb, at[5:])
		stop()
		_, err := d.Finish(t.Context())
		if err != nil || !slices.Equal(a.flushed, append(at, last)) {
			t.Errorf("flushed at the stop: %v, %v", a.flushed, err)
		}
	})
}

func TestAnIndexThatHangsHoldsUpNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLog(4096, 0)
		at := putMore(l, nil, 30, 100)
		d := newDispatcher(t, l, memQueues(t))
		slow, quick := &listIndex{gate: make(chan struct{})}, &listIndex{}
		fs, fq := d.Add("slow", slow, derived.AtOnce), d.Add("quick", quick, derived.AtOnce)
		runUntilStop(t, d)
		if err := fs.Read(t.Context(), nil); !errors.Is(err, derived.ErrIndexBehind) {
			t.Errorf("a read of the index that hangs: %v", err)
		}
		l.truncate(at[7])
		check(t, d.Truncated(at[7]))
		at = putMore(l, at[:7], 40, 77)
		quick.expect(t, fq, at)
		close(slow.gate)
		slow.expect(t, fs, at)

		synctest.Wait()
		l.first, l.data = 4096, l.data[4096:]
		d.DropBefore(4096)
		synctest.Wait()
		slow.expect(t, fs, at[slices.Index(at, 4096):])
	})
}

func TestAnIndexThatFailsIsTriedAgain(t *testing.T) {
	for cause, resumed := range map[error]bool{vfs.ErrNoSpace: false, errors.New("I/O error"): true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLog(4096, 0)
			at := putMore(l, nil, 30, 100)
			d := newDispatcher(t, l, memQueues(t))
			x := &listIndex{fail: cause}
			f := d.Add("x", x, derived.AtOnce)
			runUntilStop(t, d)
			err := f.Read(t.Context(), nil)
			if s := f.State(); !errors.Is(err, derived.ErrIndexBehind) || !errors.Is(s.Err, cause) || s.Lag != l.end() {
				t.Errorf("read: %v; state: %+v", err, s)
			}
			x.with(func() { x.fail = nil })
			time.Sleep(time.Minute) //nolint:forbidigo // the clock of the bubble
			x.expect(t, f, at)
			if x.resumes > 1 != resumed || f.State().Err != nil {
				t.Errorf("after %v: %d resumes, %+v", cause, x.resumes, f.State())
			}
		})
	}
}

// overtakenIndex fails in its first Resume, during which the log changes.
type overtakenIndex struct {
	listIndex
	meanwhile func()
}

func (x *overtakenIndex) Resume(ctx context.Context, log derived.Records) (int64, error) {
	if f := x.meanwhile; f != nil {
		x.meanwhile = nil
		f()
		return 0, errors.New("the offset is outside of the log")
	}
	return x.listIndex.Resume(ctx, log)
}

func TestATruncationDuringResumeIsNoFaultOfTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLog(1<<20, 0)
		at := putMore(l, nil, 3, 100)
		d := newDispatcher(t, l, memQueues(t))
		check(t, d.CatchUp(t.Context(), l.Readable().Load()))
		x := &overtakenIndex{meanwhile: func() { l.truncate(at[2]); check(t, d.Truncated(at[2])) }}
		f := d.Add("x", x, derived.AtOnce)
		runUntilStop(t, d)
		synctest.Wait()
		if f.State().Err != nil {
			t.Error(f.State().Err)
		}
		x.expect(t, f, at[:2])
	})
}

// Readable may rise without a new record for the queues: after a restart they can be ahead of it, and it can end inside a record.
func TestAReaderWaitsForNoRecordThatIsNotComing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, queues := newLog(2<<20, 0), memQueues(t)
		at := []int64{l.put(msg{topic: "T"})}
		_, err := newDispatcher(t, l, queues).Finish(t.Context())
		check(t, err)
		d, x := newDispatcher(t, l, queues), &listIndex{}
		f := d.Add("x", x, derived.AtOnce)
		runUntilStop(t, d)
		next := l.put(msg{topic: "T", at: 1, body: 100})
		for _, readable := range []int64{next, next + 50, next + 60} {
			synctest.Wait()
			l.Readable().Advance(readable)
			x.expect(t, f, at)
		}
	})
}

// A goroutine that spins stops the clock of the bubble, so that the test times out.
func TestAFeedRestsWhileAnEmptiedLogStaysEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLog(4096, 0)
		d, x := newDispatcher(t, l, memQueues(t)), &listIndex{}
		f := d.Add("x", x, derived.AtOnce)
		runUntilStop(t, d)
		x.expect(t, f, putMore(l, nil, 3, 100)) // A flush of the index is now planned.
		synctest.Wait()
		x.with(func() { x.fail = errors.New("the offset is outside of the log") }) // The index will have to resume.
		l.reset(8192)
		check(t, d.Reset(8192))
		synctest.Sleep(time.Hour)
		x.with(func() { x.fail = nil })
		x.expect(t, f, putMore(l, nil, 2, 100))
	})
}
