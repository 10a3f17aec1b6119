package derived

import (
	"time"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// flush is a background flush of a FlushStarter. All methods in this file belong to the feed's goroutine.
type flush struct {
	done chan struct{} // closed when err is set
	err  error
	end  func(error) error
}

// flushIfDue flushes the index, or starts to, when it is time and no flush is under way.
func (f *Feed) flushIfDue() error {
	if err := f.endFlush(); err != nil || f.flushing != nil || f.flushAt.IsZero() || time.Now().Before(f.flushAt) {
		return err
	}
	var err error
	if starter, ok := f.index.(FlushStarter); ok {
		err = f.startFlush(starter)
	} else {
		err = f.index.Flush()
	}
	if err == nil {
		f.flushAt = time.Time{}
	}
	return err
}

func (f *Feed) startFlush(index FlushStarter) error {
	save, end, err := index.StartFlush()
	if save == nil {
		return err
	}
	started := &flush{done: make(chan struct{}), end: end}
	f.flushing = started
	go func() {
		started.err = save()
		f.request(func() { close(started.done) })
	}()
	return nil
}

func (f *Feed) awaitFlush() {
	if f.flushing != nil {
		<-f.flushing.done
	}
}

// endFlush hands the index the result of a flush that is over. One that has failed is due again.
func (f *Feed) endFlush() error {
	over := f.flushing
	if over == nil || !syncx.IsClosed(over.done) {
		return nil
	}
	f.flushing = nil
	err := over.end(over.err)
	if err != nil {
		f.flushAt = time.Now()
	}
	return err
}
