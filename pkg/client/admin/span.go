package admin

import (
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
)

// span is the offsets of a queue from begin to below end.
type span struct{ begin, end int64 }

// getter reads a queue; it adds which one to the request.
type getter func(*client.GetRequest) (*client.GetResponse, error)

// stored narrows the span to two store times, both included. search returns the first offset at or after a time.
func (s span) stored(since, until time.Time, search func(millis int64) (int64, error)) (span, error) {
	if !since.IsZero() && s.begin < s.end {
		first, err := search(millis(since))
		if err != nil {
			return s, err
		}
		s.begin = max(s.begin, first)
	}
	if !until.IsZero() && s.begin < s.end {
		after, err := search(millis(until) + 1)
		if err != nil {
			return s, err
		}
		s.end = min(s.end, after)
	}
	return s, nil
}

// read calls f with the messages of the span that the storage still has, up to batch of them from one call.
func (s span) read(get getter, batch int, f func(*client.StoredMessage) error) error {
	for s.begin < s.end {
		count := min(s.end-s.begin, int64(batch), maxRead)
		resp, err := get(&client.GetRequest{QueueOffset: s.begin, MaxMessages: int32(count)})
		if err != nil || resp.GetNextQueueOffset() <= s.begin {
			return err
		}
		for _, m := range resp.GetMessages() {
			if m.GetQueueOffset() >= s.end { // a filter reads on
				return nil
			}
			if err := f(m); err != nil {
				return err
			}
		}
		s.begin = resp.GetNextQueueOffset()
	}
	return nil
}

var errEnough = errors.New("enough messages")

// firstWindow is small, because a few large messages can fill a page.
const firstWindow = 4

// scan offers a span's messages to a page, in the page's direction, until no further message can belong to it. It
// reports whether it has reached the page's end.
func scan[E pageEntry](
	s span, get getter, page *collector[E], entry func(*client.StoredMessage) E,
) (full bool, _ error) {
	if page.oldestFirst {
		err := s.read(get, min(page.Max, maxRead)+1, func(m *client.StoredMessage) error {
			if !page.add(entry(m)) {
				return errEnough
			}
			return nil
		})
		if errors.Is(err, errEnough) {
			return true, nil
		}
		return false, err
	}
	// Storages read only forward. A filter may leave few messages of a window, so the windows grow.
	for size := int64(firstWindow); s.begin < s.end; size = min(2*size, 16*maxRead) {
		window, oldest := span{max(s.begin, s.end-size), s.end}, ""
		err := window.read(get, maxRead, func(m *client.StoredMessage) error {
			e := entry(m)
			if page.add(e); oldest == "" {
				oldest = e.SortKey()
			}
			return nil
		})
		if err != nil || oldest != "" && !page.reaches(oldest) {
			return err == nil, err
		}
		s.end = window.begin
	}
	return false, nil
}
