package store

import (
	"context"
	"maps"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// DefaultMaxLiteTopics is the default of Options.MaxLiteTopics.
const DefaultMaxLiteTopics = 1_000_000

const (
	// maxExpiryBody is where the body of an expiry's record ends, bytes, so that it fits into any file of the log.
	maxExpiryBody = 2 << 10
	// keptAhead is how many entries liteCursors may have beyond twice of what its last pruning has left.
	keptAhead = 256
)

// Errors of lite topics.
var (
	// ErrTooManyLiteTopics refuses the first message of a lite topic.
	ErrTooManyLiteTopics = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_LITE_TOPICS",
		"the broker group has as many lite topics as it may have").
		WithRemedy("let lite topics expire with their parent's attribute lite.topic.expiration, or raise maxLiteTopics")
	// ErrExpiriesDiffer refuses an expiry whose caller does not know all earlier ones.
	ErrExpiriesDiffer = errdefs.New(errdefs.Aborted, "LITE_EXPIRIES_DIFFER",
		"the log has another number of expiries than the caller has read").
		WithField("lite_expiries").WithRemedy("read the topic %s to its end, then decide again", liteexpiry.Topic)
)

// liteCursors has the next offsets of the lite topics whose last records are not dispatched yet. The table has the
// others, so an idle lite topic needs no cursor. It is guarded by epoch.light.
type liteCursors struct {
	table *lite.Table
	ahead map[string]liteCursor
	kept  int // entries after the last pruning
}

// liteCursor is the next offset of a queue after the record that ends at a log offset.
type liteCursor struct{ next, end int64 }

func (c *liteCursors) next(name string) int64 {
	if at, ok := c.ahead[name]; ok {
		return at.next
	}
	_, info := c.table.Lookup(name)
	return info.Max
}

func (c *liteCursors) set(name string, next, end int64) {
	c.ahead[name] = liteCursor{next, end}
}

// prune forgets what the table has by now. Without force, it does so only from time to time.
func (c *liteCursors) prune(force bool) {
	if !force && len(c.ahead) <= 2*c.kept+keptAhead {
		return
	}
	dispatched, left := c.table.Dispatched(), map[string]liteCursor{}
	maps.DeleteFunc(c.ahead, func(_ string, at liteCursor) bool { return at.end <= dispatched })
	maps.Copy(left, c.ahead) // a map keeps the memory of its largest size
	c.ahead, c.kept = left, len(left)
}

// hasRoom reports whether so many lite topics can be added.
func (c *liteCursors) hasRoom(added, limit int) bool {
	if len(c.ahead)+c.table.Len()+added <= limit {
		return true
	}
	c.prune(true)
	for name, at := range c.ahead {
		if q, _ := c.table.Lookup(name); q == nil && at.next > 0 {
			added++
		}
	}
	return c.table.Len()+added <= limit
}

// follow takes a record of the log that is not dispatched yet.
func (c *liteCursors) follow(v *record.View, units []record.LightUnit) {
	end := v.PhysicalOffset + int64(v.Size)
	if string(v.Topic) == liteexpiry.Topic {
		for name := range liteexpiry.QueueNames(v.Body) {
			c.set(string(name), 0, end)
		}
	}
	for _, u := range units {
		if name := string(u.Queue); lite.IsQueueName(name) {
			next := u.Offset + 1
			if u.Offset > 0 {
				next = max(next, c.next(name))
			}
			c.set(name, next, end)
		}
	}
}

// LiteEnd is a lite topic's queue as the caller of ExpireLite has judged it.
type LiteEnd struct {
	Topic     string
	Max, Last int64 // its next offset, and the store time of its last message
}

// ExpireLite writes the records that remove the queues, except for the queues that have changed since the caller has
// seen them. expiries is how many such records the caller knows. It returns their number now, once they are as safe
// as a message, and where the last one ends in the log.
func (s *Store) ExpireLite(ctx context.Context, queues []LiteEnd, expiries int64) (count, end int64, err error) {
	w, err := s.Writer()
	for first := true; err == nil && (first || len(queues) > 0); first = false {
		var next int64
		if queues, next, err = s.expireSome(w.epoch, queues, expiries); next > 0 {
			expiries, end = expiries+1, next
		}
	}
	if err == nil && end > 0 {
		err = w.Confirm(ctx, end)
	}
	return expiries, end, err
}

// expireSome writes at most one record, and returns the queues that are left and where the record ends. It holds the
// lock of the sends to light queues, so each message comes either before its check or after the record.
func (s *Store) expireSome(r *epoch, queues []LiteEnd, expiries int64) (left []LiteEnd, end int64, _ error) {
	if err := s.gate.BeginAppend(); err != nil {
		return nil, 0, err
	}
	defer s.gate.EndAppend()
	if s.epoch.Load() != r || s.stopped.Load() {
		return nil, 0, errEpochEnded
	}
	r.light.Lock()
	defer r.light.Unlock()
	cursor := s.cursor(r, liteexpiry.Topic, 0)
	if cursor.Next() != expiries {
		return nil, 0, ErrExpiriesDiffer.With("have", cursor.Next()).With("got", expiries)
	}
	var body []byte
	var names []string
	for dispatched := r.lite.table.Dispatched(); len(queues) > 0 && len(body) < maxExpiryBody; queues = queues[1:] {
		q := queues[0]
		_, info := r.lite.table.Lookup(q.Topic)
		if r.lite.ahead[q.Topic].end <= dispatched && info.Max == q.Max && info.Last == q.Last {
			body, names = liteexpiry.AppendQueueName(body, q.Topic), append(names, strings.Clone(q.Topic))
		}
	}
	if len(names) == 0 {
		return queues, 0, nil
	}
	now := s.o.Now()
	d := record.Draft{
		Topic: liteexpiry.Topic, BornTimestamp: now.UnixMilli(), BornHost: s.o.StoreHost, StoreHost: s.o.StoreHost,
		Body: body,
	}
	a, err := s.log.Append(&commitlog.Batch{
		Records: [][]byte{record.Append(nil, &d, s.o.AppendPropCRC)}, Cursor: cursor, Now: now,
	})
	if err != nil {
		return nil, 0, err
	}
	for _, name := range names {
		r.lite.set(name, 0, a.Next)
	}
	r.lite.prune(false)
	return queues, a.Next, nil
}
