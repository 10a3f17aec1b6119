package store

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// recheckPause is the pause before another look at a queue that could not be read, or has messages that are not
// readable yet. Neither is usual: the dispatcher follows what is readable.
const recheckPause = 50 * time.Millisecond

// Muting says whether the changes of a queue may be left out from now on.
type Muting struct {
	Topic   string
	QueueID int32
	Muted   bool
}

// WatchQueues calls changed with all queues, and then with those whose bounds change, until ctx ends or changed fails.
// What changes during one call comes together in the next. mutings may be nil.
func (s *Store) WatchQueues(ctx context.Context, mutings <-chan Muting, changed func([]QueueInfo) error) error {
	w := s.queues.Watch()
	defer w.Close()
	v := s.newView()
	for queues, first := s.queues.List(), true; ; queues, first = w.Take(queues[:0]), false {
		if news := s.changedQueues(&v, slices.AppendSeq(queues, maps.Keys(v.toRecheck))); first || len(news) > 0 {
			if err := changed(news); err != nil {
				return err
			}
		}
		var again <-chan time.Time
		if len(v.toRecheck) > 0 {
			again = time.After(recheckPause)
		}
		select {
		case <-w.News():
		case <-again:
		case m := <-mutings:
			if m.Muted {
				w.Mute(m.Topic, m.QueueID)
			} else {
				w.Unmute(m.Topic, m.QueueID)
			}
		case <-v.archive:
			s.recheckAll(&v)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// watchState is what a caller of WatchQueues has seen.
type watchState struct {
	shown     map[*queue.Queue]shownBounds
	toRecheck map[*queue.Queue]bool // they need another look
	archive   <-chan struct{}       // closed when the archive's first offsets change; nil without an archive
}

type shownBounds struct {
	min, max, archived int64
	archiveUnknown     bool
}

func (s *Store) newView() watchState {
	v := watchState{shown: map[*queue.Queue]shownBounds{}, toRecheck: map[*queue.Queue]bool{}}
	if s.archive != nil {
		v.archive = s.archive.Changed()
	}
	return v
}

// recheckAll has the next check include all queues, after a change of the archive.
func (s *Store) recheckAll(v *watchState) {
	v.archive = s.archive.Changed()
	for q := range v.shown {
		v.toRecheck[q] = true
	}
}

// changedQueues returns the queues whose bounds differ from the bounds that were last shown.
func (s *Store) changedQueues(v *watchState, queues []*queue.Queue) (news []QueueInfo) {
	for _, q := range queues {
		built := q.Max()
		lo, hi, err := s.bounds(q, s.log.Readable().Load())
		delete(v.toRecheck, q)
		if err != nil || hi < built {
			v.toRecheck[q] = true
		}
		info := s.infoOf(q, lo, hi)
		now := shownBounds{lo, hi, info.Archived, info.ArchiveUnknown}
		if was, known := v.shown[q]; err == nil && (!known || was != now) {
			v.shown[q], info.ShownMax = now, was.max
			news = append(news, info)
		}
	}
	return news
}
