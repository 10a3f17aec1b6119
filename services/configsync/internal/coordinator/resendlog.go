package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/ctxlock"
)

// Which dead letters were resent is kept in the storage's log, with the dead letters and their copies. So a change of
// the master, a truncation, a backup and retention treat all three alike. FORMAT.md has the notes:
//
//	resendTopic:  begin                  end: these were sent
//	retry topic:         copy copy copy
//
// Each copy names its dead letter. Where a crash has left a begin without its end, the copies are looked for.

const (
	resendTopic = rocketmq.RetryPrefix + "CID_RMQ_SYS_TANDEM_RESENT"
	// copiesWithin is the time after a begin in which all its copies are stored, with room for a clock that is set.
	copiesWithin = 6 * copyTime
)

// resendNote is a message of resendTopic.
type resendNote struct {
	ID    string `json:"id"` // the same in a begin and its end
	Group string `json:"group"`
	// Begin has, by beginKey, a queue offset before which a queue has none of the copies. An end has none.
	Begin map[string]int64 `json:"begin,omitempty"`
	Queue int32            `json:"queue"`
	Sent  offsetSet        `json:"sent,omitempty"`

	stored int64 // ms since 1970
}

// beginKey names a queue of a retry topic. Only copies with a priority go to another queue than 0.
func beginKey(topic string, queue int32) string {
	if queue == 0 {
		return topic
	}
	return fmt.Sprint(topic, "/", queue)
}

func splitBeginKey(key string) (topic string, queue int32) {
	topic, number, _ := strings.Cut(key, "/")
	id, _ := strconv.ParseInt(number, 10, 32) // without a number it is queue 0
	return topic, int32(id)
}

// offsetSet is ranges [begin, end) of queue offsets, ascending and with gaps between them.
type offsetSet [][2]int64

func (s offsetSet) has(offset int64) bool {
	i := sort.Search(len(s), func(i int) bool { return s[i][1] > offset })
	return i < len(s) && s[i][0] <= offset
}

func (s offsetSet) add(begin, end int64) offsetSet {
	if begin >= end {
		return s
	}
	first := sort.Search(len(s), func(i int) bool { return s[i][1] >= begin })
	after := sort.Search(len(s), func(i int) bool { return s[i][0] > end })
	if first < after {
		begin, end = min(begin, s[first][0]), max(end, s[after-1][1])
	}
	return slices.Replace(s, first, after, [2]int64{begin, end})
}

// within returns a copy of what the set has in [begin, end).
func (s offsetSet) within(begin, end int64) (part offsetSet) {
	for _, r := range s {
		part = part.add(max(r[0], begin), min(r[1], end))
	}
	return part
}

type deadQueue struct {
	group string
	id    int32
}

// resendLog is what a session has read of resendTopic.
type resendLog struct {
	lock  ctxlock.Lock // guards the following, also over I/O
	next  int64
	sent  map[deadQueue]offsetSet
	begun map[string]*resendNote // without an end, by id; their Begin is where the search goes on
}

func newResendLog() *resendLog {
	return &resendLog{lock: ctxlock.New(), sent: map[deadQueue]offsetSet{}, begun: map[string]*resendNote{}}
}

// read takes a message of resendTopic. It ignores one that is no note.
func (l *resendLog) read(body []byte, stored int64) {
	n := &resendNote{stored: stored}
	if json.Unmarshal(body, n) == nil {
		l.apply(n)
	}
}

func (l *resendLog) apply(n *resendNote) {
	if len(n.Begin) > 0 {
		l.begun[n.ID] = n
		return
	}
	delete(l.begun, n.ID)
	for _, r := range n.Sent {
		l.mark(deadQueue{n.Group, n.Queue}, r[0], r[1])
	}
}

func (l *resendLog) mark(at deadQueue, begin, end int64) { l.sent[at] = l.sent[at].add(begin, end) }

// resentMark is the value of rocketmq.PropertyResent.
const resentMark = "%d:%d"

// readResends brings the session's resendLog up to date for a group, or for all with "". The caller has its lock.
func (s *session) readResends(ctx context.Context, group string) error {
	l := s.resent
	err := s.readOn(ctx, resendTopic, 0, &l.next, func(m *storagev1.StoredMessage) bool {
		l.read(m.GetMessage().GetBody(), m.GetStoreTimestamp())
		return true
	})
	for id, n := range l.begun {
		if err == nil && (group == "" || n.Group == group) {
			err = s.findCopies(ctx, n)
			if len(n.Begin) == 0 {
				delete(l.begun, id)
			}
		}
	}
	return err
}

// findCopies searches the retry topics of a begin. It takes those out of the note that can get no further copy.
func (s *session) findCopies(ctx context.Context, n *resendNote) error {
	for key, next := range n.Begin {
		topic, queue := splitBeginKey(key)
		over := false
		err := s.readOn(ctx, topic, queue, &next, func(m *storagev1.StoredMessage) bool {
			var id int32
			var offset int64
			mark := m.GetMessage().GetProperties()[rocketmq.PropertyResent]
			// A later retry of a copy has the mark too, and may come from another broker group.
			if _, err := fmt.Sscanf(mark, resentMark, &id, &offset); err == nil && m.GetReconsumeTimes() == 0 {
				s.resent.mark(deadQueue{n.Group, id}, offset, offset+1)
			}
			over = m.GetStoreTimestamp() > n.stored+copiesWithin.Milliseconds()
			return !over
		})
		n.Begin[key] = next
		if over {
			delete(n.Begin, key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readOn calls f with the messages of a queue from *next on, until it returns false, and moves *next.
func (s *session) readOn(
	ctx context.Context, topic string, queue int32, next *int64, f func(*storagev1.StoredMessage) bool,
) error {
	for {
		resp, err := s.o.Storage.Get(ctx, &storagev1.GetRequest{
			Topic: topic, QueueId: queue, QueueOffset: max(*next, 0), MaxMessages: maxBatch, MaxBytes: maxCopyBytes,
		})
		if err != nil {
			return fmt.Errorf("read which dead letters were resent, in topic %s: %w", topic, err)
		}
		if resp.GetNextQueueOffset() <= max(*next, 0) {
			return nil
		}
		for _, m := range resp.GetMessages() {
			if !f(m) {
				return nil
			}
		}
		*next = resp.GetNextQueueOffset()
	}
}

func (ld *leader) putNote(ctx context.Context, n *resendNote, acks int32) error {
	body, err := json.Marshal(n)
	if err != nil {
		return err
	}
	select {
	case <-ld.over: // the log may have lost what the note is about
		return errChanging
	default:
		return ld.put(ctx, &storagev1.Message{Topic: resendTopic, QueueId: new(int32(0)), Body: body}, acks)
	}
}

// beginResend stores a begin, and reads the log up to it. After that no earlier copy is unknown: one that slaves had
// not confirmed, or that was not in its queue yet, is readable now.
func (ld *leader) beginResend(ctx context.Context, n *resendNote, acks int32) error {
	err := ld.ensureTopic(ctx, resendTopic)
	if err == nil {
		err = ld.putNote(ctx, n, acks)
	}
	for pause := (backoff.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}); err == nil; {
		err = ld.readResends(ctx, n.Group)
		if ld.resent.begun[n.ID] != nil {
			break
		}
		if !pause.Wait(ctx) {
			return errNotShown.With("topic", resendTopic)
		}
	}
	return err
}
