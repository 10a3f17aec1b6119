package commitlog

import (
	"os"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/truncation"
)

// A truncation in a change of the master mostly removes a part of one record, behind a backlog that the disk may need
// many seconds for. The usual truncation has to flush that backlog, as the start that finishes it after a crash takes
// all that stays for durable. Bytes that were never flushed can go without a note: whatever a crash leaves of them is a
// log that a slave may have had before.

// unflushedTail returns the file that holds all of [from, end) if none of these bytes counts as durable, and bytes
// before them wait for a flush too. Otherwise it returns nil. flushMu is held.
func (l *Log) unflushedTail(from, end int64) *mappedfile.File {
	f := l.queue.Find(from)
	if f == nil || from <= max(l.Flushed().Load(), f.Start()) || end > f.End() || !f.InPlace() {
		return nil
	}
	return f
}

// truncateUnflushed carries out c, which lies within f, and syncs only the bytes that go. flushMu and mu are held.
func (l *Log) truncateUnflushed(f *mappedfile.File, c truncation.Op) error {
	if err := f.Drain(l.o.Grace); err != nil {
		return err
	}
	defer f.Admit()
	old := l.marks.Load()
	l.lowerDerived(c)
	if err := l.cp.Write(); err != nil {
		return l.failUnlessScarce(err)
	}
	l.swapMarks(newMarks(c.NewEnd, old.flushed.Load(), min(c.NewEnd, old.readable.Load())), watermark.ErrTruncated)
	if err := eraseBackwards(f, c.NewEnd-f.Start(), c.OldEnd-f.Start()); err != nil {
		return l.fail(err)
	}
	l.endAt(c.NewEnd)
	l.setTail(f)
	return nil
}

// eraseBackwards makes the positions [from, to) zeros, durably: the kernel may have written the old bytes on its own. It
// goes page by page from the back, so that the end of the process leaves no hole, which a start would take for rot.
func eraseBackwards(f *mappedfile.File, from, to int64) error {
	page := int64(os.Getpagesize())
	zeros := make([]byte, page)
	for end := to; end > from; {
		start := max(from, (end-1)/page*page)
		if _, err := f.WriteAt(zeros[:end-start], start); err != nil {
			return err
		}
		end = start
	}
	return f.SyncPart(from, to-from)
}
