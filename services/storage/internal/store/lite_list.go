package store

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// LiteList chooses queues of lite topics.
type LiteList struct {
	Parent       string // empty: all
	After        string // the name of a queue
	Below        int64  // as in ListQueues
	StoredBefore int64  // only queues whose last message is older, ms; 0: all
	Limit        int
}

// ListLite returns queues of lite topics in the order of their names.
func (s *Store) ListLite(l LiteList) (out []QueueInfo, err error) {
	prefix, readable := "", s.readableBelow(l.Below)
	if l.Parent != "" {
		prefix = rocketmq.LiteQueue(l.Parent, "")
	}
	s.queues.Lite().Each(prefix, l.After, func(q lite.Info) bool {
		if l.StoredBefore > 0 && q.Last >= l.StoredBefore {
			return true
		}
		var info QueueInfo
		info, err = s.liteBounds(q, readable)
		out = append(out, info)
		return err == nil && len(out) < l.Limit
	})
	return out, err
}

// CountLite returns how many lite topics a topic has, and how many all topics together may have.
func (s *Store) CountLite(parent string) (count, limit int) {
	return s.queues.Lite().Count(rocketmq.LiteQueue(parent, "")), s.o.MaxLiteTopics
}

func (s *Store) readableBelow(below int64) int64 {
	if readable := s.log.Readable().Load(); below <= 0 || readable < below {
		return readable
	}
	return below
}

// listOneLite is ListQueues for the queue of one lite topic.
func (s *Store) listOneLite(topic string, below int64) ([]QueueInfo, error) {
	life, q := s.queues.Lite().Lookup(topic)
	if life == nil {
		return nil, nil
	}
	info, err := s.liteBounds(q, s.readableBelow(below))
	return []QueueInfo{info}, err
}

// liteBounds reads a file only if an end of the log lies within the queue.
func (s *Store) liteBounds(q lite.Info, readable int64) (info QueueInfo, err error) {
	info = QueueInfo{Topic: q.Name, Min: q.Min, Max: q.Max, Created: q.Created, Last: q.Last}
	if q.Min == q.Max || q.End <= readable && q.Front >= s.log.FirstOffset() {
		return info, nil
	}
	view := s.queues.Lookup(q.Name, 0)
	if view == nil { // it has just expired
		return QueueInfo{Topic: q.Name}, nil
	}
	info.Min, info.Max, err = s.bounds(view, readable)
	return info, err
}

// WatchWithLite is WatchQueues with the queues of lite topics. One that has expired has the offsets 0. expiries counts
// the records of the expiries that come before the reported bounds.
func (s *Store) WatchWithLite(ctx context.Context, changed func(queues []QueueInfo, expiries int64) error) error {
	w, lw := s.queues.Watch(), s.queues.Lite().Watch()
	defer w.Close()
	defer lw.Close()
	v := s.newView()
	var names []string
	s.queues.Lite().Each("", "", func(q lite.Info) bool {
		names = append(names, q.Name)
		return true
	})
	for queues, first := s.queues.List(), true; ; queues, first = w.Take(queues[:0]), false {
		news := s.changedQueues(&v, slices.AppendSeq(queues, maps.Keys(v.toRecheck)))
		news, unsettled, expiries, err := s.changedBetweenExpiries(news, names, first)
		if err == nil && (first || len(news) > 0) {
			err = changed(news, expiries)
		}
		if err != nil {
			return err
		}
		var again <-chan time.Time
		if len(v.toRecheck) > 0 || len(unsettled) > 0 {
			again = time.After(recheckPause)
		}
		select {
		case <-w.News():
		case <-lw.News():
		case <-again:
		case <-v.archive:
			s.recheckAll(&v)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if names, err = lw.Take(); err != nil {
			return err
		}
		if len(unsettled) > 0 {
			names = slices.Compact(slices.Sorted(slices.Values(append(names, unsettled...))))
		}
	}
}

// changedBetweenExpiries is changedLiteQueues at a time when no lite topic expires, and also returns the number of
// expiries. A caller that has obeyed an expiry would take the bounds from before it for the bounds of the next life.
func (s *Store) changedBetweenExpiries(
	others []QueueInfo, names []string, first bool,
) (news []QueueInfo, unsettled []string, expiries int64, err error) {
	expiries, err = s.liteExpiries()
	for before := int64(-1); err == nil && before != expiries; {
		news, unsettled = s.changedLiteQueues(others, names, first)
		before = expiries
		expiries, err = s.liteExpiries()
	}
	return news, unsettled, expiries, err
}

// changedLiteQueues appends the bounds of the named queues to news, and returns the names that need another look.
func (s *Store) changedLiteQueues(news []QueueInfo, names []string, first bool) (_ []QueueInfo, unsettled []string) {
	news = slices.Grow(news, len(names))
	for _, name := range names {
		life, q := s.queues.Lite().Lookup(name)
		info, err := s.liteBounds(q, s.log.Readable().Load())
		if err != nil || info.Max < q.Max {
			unsettled = append(unsettled, name)
		}
		if err == nil && (life != nil || !first) {
			news = append(news, info)
		}
	}
	return news, unsettled
}

// liteExpiries counts the readable records of expiries that the table has obeyed.
func (s *Store) liteExpiries() (int64, error) {
	obeyed := s.queues.Lite().Dispatched()
	q := s.queues.Lookup(liteexpiry.Topic, 0)
	if q == nil {
		return 0, nil
	}
	_, count, err := s.bounds(q, min(obeyed, s.log.Readable().Load()))
	return count, err
}
