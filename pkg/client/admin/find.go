package admin

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const (
	defaultFound = 32
	maxRead      = 1024 // messages of one call
)

// Search says which messages to find: by ID, by Topic and Key, or all messages of a Topic.
type Search struct {
	// Topic may be empty with an ID. Then the retries and dead letters of the message are found too.
	Topic   string
	ID, Key string
	// Since and Until bound the store time, both included; zero: no bound.
	Since, Until time.Time
	// Queue and the tag expression Tags narrow a search without ID and Key; nil and "": all.
	Queue *int32
	Tags  string
	// Max is the most messages to return; 0: 32.
	Max int
}

// OldestFirst reports whether the search returns the oldest matches, and these first: it does for a time since which
// to read, and for the way of one message through the topics. Otherwise it returns the newest ones.
func (s Search) OldestFirst() bool {
	return s.Topic == "" || s.ID == "" && s.Key == "" && !s.Since.IsZero()
}

func (s Search) check() error {
	switch {
	case s.Topic == "" && s.ID == "":
		return errdefs.Invalid("topic", "is empty").WithRemedy("name a topic, or a message id")
	case s.ID != "" && s.Key != "":
		return errdefs.Invalid("key", "does not go with an id")
	case s.Max < 0:
		return errdefs.Invalid("max", "%d is negative", s.Max)
	}
	return checkTimes(s.Since, s.Until)
}

func checkTimes(since, until time.Time) error {
	if !until.IsZero() && until.Before(since) {
		return errdefs.Invalid("until", "is before since")
	}
	return nil
}

// millis returns 0 only for the zero time.
func millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(t.UnixMilli(), 1)
}

// keep sorts messages, and keeps one more than Max.
func (s Search) keep(all []Message) []Message {
	slices.SortStableFunc(all, func(a, b Message) int {
		if !s.OldestFirst() {
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.GetStoreTimestamp(), b.GetStoreTimestamp()), cmp.Compare(a.Broker, b.Broker),
			cmp.Compare(a.GetOffset(), b.GetOffset()))
	})
	return all[:min(len(all), s.Max+1)]
}

// FindMessages searches all broker groups. more says that Search.Max has left matches out. It needs only storages, and
// slaves serve it too.
func (c *Cluster) FindMessages(ctx context.Context, s Search) (found []Message, more bool, _ error) {
	if err := s.check(); err != nil {
		return nil, false, err
	}
	s.Max = min(cmp.Or(s.Max, defaultFound), math.MaxInt32)
	lists, err := Each(ctx, c, func(ctx context.Context, b *Broker) ([]Message, error) {
		storage, err := b.Storage()
		if err != nil {
			return nil, err
		}
		switch f := (finder{s, b.Name, storage.Reader()}); {
		case s.Topic == "":
			return f.everywhere(ctx)
		case s.ID != "" || s.Key != "":
			return f.byKey(ctx, s.Topic)
		default:
			return f.byTime(ctx)
		}
	})
	for _, l := range lists {
		found = s.keep(append(found, l.Value...))
	}
	return found[:min(len(found), s.Max)], len(found) > s.Max, err
}

// finder searches one broker group. Its methods return up to one message more than Max.
type finder struct {
	Search
	broker string
	r      *client.Reader
}

func (f finder) append(all []Message, stored ...*client.StoredMessage) []Message {
	for _, m := range stored {
		all = append(all, Message{f.broker, m})
	}
	return all
}

func (f finder) byKey(ctx context.Context, topic string) (all []Message, _ error) {
	req := &client.GetByKeyRequest{
		Topic: topic, Key: f.Key + f.ID, Unique: f.ID != "", FromTimestamp: millis(f.Since), ToTimestamp: millis(f.Until),
	}
	for more := true; more && len(all) <= f.Max; more = req.GetBeforeOffset() > 0 {
		req.MaxMessages = int32(min(f.Max+1-len(all), maxRead))
		resp, err := f.r.GetByKey(ctx, req)
		if err != nil {
			return nil, err
		}
		all, req.BeforeOffset = f.append(all, resp.GetMessages()...), resp.GetNextBeforeOffset()
	}
	return all, nil
}

// isWaitingRoom reports whether a topic holds delayed or half messages.
func isWaitingRoom(topic string) bool {
	return topic == rocketmq.TopicSchedule || topic == rocketmq.TopicTimer || topic == rocketmq.TopicTransactionHalf
}

// everywhere finds a message and its copies. It leaves out a delayed or half message that has reached its topic.
func (f finder) everywhere(ctx context.Context) (all []Message, _ error) {
	topics, err := f.r.FindTopics(ctx, f.ID)
	if errdefs.ClassOf(err) == errdefs.Unimplemented && errdefs.As(err) != nil {
		return nil, errdefs.As(err).WithMsg("this storage cannot search all topics").
			WithRemedy("name the topic, or upgrade it")
	}
	if err != nil {
		return nil, err
	}
	if len(topics) == 0 {
		return f.byOffsetID(ctx)
	}
	var denied error
	for _, topic := range topics {
		some, err := f.byKey(ctx, topic)
		if err != nil && errdefs.ClassOf(err) != errdefs.PermissionDenied {
			return nil, err
		}
		all, denied = append(all, some...), cmp.Or(denied, err)
	}
	if len(all) == 0 { // else the copies that may not be read are left out
		return nil, denied
	}
	latest := map[string]int64{} // offset of the log, by topic
	for _, m := range all {
		topic, _ := m.Destination()
		latest[topic] = max(latest[topic], m.GetOffset())
	}
	return f.keep(slices.DeleteFunc(all, func(m Message) bool {
		topic, waits := m.Destination()
		return waits && m.GetOffset() < latest[topic]
	})), nil
}

// byOffsetID finds the message whose id of store host and offset is the one that is searched for.
func (f finder) byOffsetID(ctx context.Context) ([]Message, error) {
	const digits = 16 // of the offset, after 16 or 40 of the host
	if _, err := hex.DecodeString(f.ID); err != nil || len(f.ID) != 16+digits && len(f.ID) != 40+digits {
		return nil, nil //nolint:nilerr // it is another kind of id
	}
	offset, err := strconv.ParseInt(f.ID[len(f.ID)-digits:], 16, 64)
	if err != nil {
		return nil, nil //nolint:nilerr // it is another kind of id
	}
	m, err := f.r.GetByOffset(ctx, offset)
	if errors.Is(err, client.ErrArchiveUnavailable) { // other errors do not count, as most ids name no record
		return nil, err
	}
	if at := m.GetStoreTimestamp(); m.GetOffsetMessageId() != f.ID || at < millis(f.Since) ||
		at > cmp.Or(millis(f.Until), at) {
		return nil, nil
	}
	return f.append(nil, m), nil
}

func (f finder) byTime(ctx context.Context) (all []Message, _ error) {
	queues, err := f.r.Queues(ctx, f.Topic)
	if err != nil {
		return nil, err
	}
	for _, q := range queues {
		if f.Queue != nil && q.GetQueueId() != *f.Queue {
			continue
		}
		s, err := span{client.Oldest(q), q.GetMaxQueueOffset()}.stored(f.Since, f.Until, func(at int64) (int64, error) {
			return f.r.SearchOffset(ctx, f.Topic, q.GetQueueId(), at)
		})
		if err != nil {
			return nil, err
		}
		get := func(req *client.GetRequest) (*client.GetResponse, error) {
			req.Topic, req.QueueId, req.TagFilter = f.Topic, q.GetQueueId(), f.Tags
			return f.r.Get(ctx, req)
		}
		some, err := s.take(get, f.Max+1, f.OldestFirst())
		if e := errdefs.As(err); e != nil && e.Field == "queue_id" && f.Queue == nil {
			continue // the topic hides the queue
		}
		if err != nil {
			return nil, err
		}
		all = f.keep(f.append(all, some...))
	}
	return all, nil
}
