package coordinator

import (
	"context"
	"encoding/binary"
	"log/slog"
	"math"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
	"github.com/tandemlog/tandem/services/internal/position"
)

// groupQueue names a group's place in a queue of a stored topic.
type groupQueue struct {
	group, topic string
	id           int32
}

func (at groupQueue) append(b []byte) []byte {
	return binary.AppendUvarint(groupTopic{at.group, at.topic}.append(b), uint64(max(at.id, 0)))
}

func (groupQueue) read(r *packed.Reader) groupQueue {
	return groupQueue{r.Text(), r.Text(), int32(r.Uvarint(math.MaxInt32))}
}

// loss is what retention has taken from a group in a queue since the last reset.
type loss struct {
	resetEpoch uint32 // of the offset when the count began
	upTo       int64  // the offsets below it have been looked at
	count      int64
}

// maxCounted bounds saved counts and offsets, so that nothing overflows.
const maxCounted = 1 << 61

func (x loss) append(b []byte) []byte {
	for _, n := range [...]int64{int64(x.resetEpoch), x.upTo, x.count} {
		b = binary.AppendUvarint(b, uint64(max(n, 0)))
	}
	return b
}

func (loss) read(r *packed.Reader) loss {
	return loss{uint32(r.Uvarint(math.MaxUint32)), int64(r.Uvarint(maxCounted)), int64(r.Uvarint(maxCounted))}
}

// losses holds the losses of all groups, also of groups that commit offsets by themselves.
type losses struct {
	notes[groupQueue, loss]

	unlogged map[[2]string]int64 // by group and topic
}

// count adds the unfinished messages below begin that were not counted yet. It returns the total, and whether that
// has changed.
func (l *losses) count(
	at groupQueue, resetEpoch uint32, begin int64, unfinished func(from, to int64) int64,
) (total int64, changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x, known := l.all[at]
	if !known {
		x.resetEpoch = resetEpoch
	}
	n := unfinished(x.upTo, begin)
	if n == 0 {
		return x.count, false
	}
	if l.unlogged == nil {
		l.unlogged = map[[2]string]int64{}
	}
	l.put(at, loss{x.resetEpoch, max(begin, x.upTo), x.count + n})
	l.unlogged[[2]string{at.group, at.topic}] += n
	return x.count + n, true
}

// noteTakeUp notes where a push consumer begins in a queue in which its group has no offset. If that consumer is lost
// before its first commit, nothing else shows which of the removed messages the group was meant to get.
func (s *session) noteTakeUp(ctx context.Context, q groupQueue, at entry.QueueOffset, claim position.Claim) {
	if at.Offset != entry.NoOffset || claim.Kind != position.Push || claim.Broadcaster != "" ||
		!s.server.knowsRetention() || s.losses.isCounted(q, at) {
		return
	}
	firsts, err := s.starts(ctx, q.topic, earliest)
	if err != nil { // The consumer reads all the same, and its first commit takes the note's place.
		return
	}
	s.losses.mu.Lock()
	defer s.losses.mu.Unlock()
	if _, known := s.losses.all[q]; !known {
		s.losses.put(q, loss{resetEpoch: at.Resets, upTo: min(max(claim.Unfinished, firsts[q.id]), maxCounted)})
		s.dirty.Store(true)
	}
}

// isCounted reports whether it is known from where on a group is meant to get the messages of a queue. It drops the
// note of noteTakeUp once the group has an offset.
func (l *losses) isCounted(q groupQueue, at entry.QueueOffset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	x, known := l.all[q]
	if known && x.count == 0 && at.Offset != entry.NoOffset {
		l.remove(q)
	}
	return known || at.Offset != entry.NoOffset
}

// clearLosses drops the counts of a group in the queues that a reset has moved. A higher reset epoch alone clears no
// count, because a master also raises that epoch when it lowers an offset after a truncation.
func (s *session) clearLosses(group string, resetEpoch uint32) {
	s.losses.mu.Lock()
	defer s.losses.mu.Unlock()
	for q, x := range s.losses.all {
		if q.group != group || x.resetEpoch >= resetEpoch {
			continue
		}
		if at, _ := s.offsetIn(q); at.Resets == resetEpoch {
			s.losses.remove(q)
			s.sweepSoon()
		}
	}
}

// report logs what was counted since its last call.
func (l *losses) report(log *slog.Logger) {
	l.mu.Lock()
	news := l.unlogged
	l.unlogged = nil
	l.mu.Unlock()
	for at, n := range news {
		log.Warn("retention has removed messages before a group finished them",
			slog.String("group", at[0]), slog.String("topic", at[1]), slog.Int64("messages", n))
	}
}

func (s *session) countRemoved(
	at groupQueue, resetEpoch uint32, begin int64, unfinished func(from, to int64) int64,
) int64 {
	total, changed := s.losses.count(at, resetEpoch, begin, unfinished)
	if changed { // a slave should have the count before the group's next commit, which hides the loss
		s.sweepSoon()
	}
	return total
}

// countRemoved counts what a queue that begins at an offset now has lost, and returns all that it has lost.
func (sub *subscription) countRemoved(q *queue, begin int64) int64 {
	sub.refresh()
	if q.committed == entry.NoOffset && (q.source != receipt.Original || sub.liteTopic != "") && q.Next() == 0 {
		begin = 0 // a retry topic or a lite topic from before the group's time
	}
	return sub.g.s.countRemoved(groupQueue{sub.g.name, sub.stored[q.source], q.id}, q.ResetEpoch(), begin, q.Unfinished)
}

// Account returns how many messages a group has left in a queue with these bounds, and how many retention has removed
// before the group finished them. It counts such messages when it first sees them. A node that does not lead goes by
// the committed offset alone.
func (c *Coordinator) Account(name, topic string, at entry.QueueOffset, b storage.Bounds) (lag, removed int64) {
	unfinished := func(from, to int64) int64 { return max(0, to-max(from, at.Offset)) }
	lag, begin := unfinished(b.Min, b.Max), b.Min
	if at.Offset == entry.NoOffset {
		begin = 0 // the group would have begun at the first message
	}
	s := c.session.Load()
	if s == nil || !s.server.knowsRetention() {
		return lag, unfinished(0, begin)
	}
	if s.pullers.broadcast(name) { // its members keep their own offsets; this one only tells them of a reset
		return 0, 0
	}
	isShared := false
	s.withGroup(name, func(g *group) {
		if sub, q := g.reader(topic, at.Queue); q != nil {
			isShared, removed = true, sub.countRemoved(q, b.Min)
			lag = q.Unfinished(max(b.Min, at.Offset), b.Max)
		}
	})
	if isShared {
		return lag, removed
	}
	q := groupQueue{name, topic, at.Queue}
	if s.losses.isCounted(q, at) {
		begin = b.Min
	}
	return lag, s.countRemoved(q, at.Resets, begin, unfinished)
}

// passGap counts as removed the offsets in a gap of the archive that a puller's group has not committed.
func (s *session) passGap(q groupQueue, gap *configsyncv1.PassedGap) error {
	first, begin, end := gap.GetMinQueueOffset(), gap.GetBegin(), gap.GetEnd()
	if first < 0 || begin < first || end < begin || end > maxCounted {
		return errdefs.Invalid("gap", "%d to %d is no range of a queue that begins at %d", begin, end, first)
	}
	at, _ := s.offsetIn(q)
	if at.Offset == entry.NoOffset || !s.server.knowsRetention() || s.pullers.broadcast(q.group) {
		return nil
	}
	// What lies before the queue's first offset is counted too, as nothing below the gap's end is looked at again.
	s.countRemoved(q, at.Resets, end, func(counted, _ int64) int64 {
		from := max(counted, at.Offset)
		return max(first-from, 0) + max(end-max(from, begin), 0)
	})
	return nil
}

// reader returns the group's state in a queue of a stored topic, or nil.
func (g *group) reader(stored string, id int32) (*subscription, *queue) {
	for source := range receipt.Sources {
		topic, fits := strings.CutPrefix(stored, source.Topic(g.name, ""))
		if sub := g.topics[topic]; fits && sub != nil {
			if i, known := sub.search(source, id); known {
				return sub, sub.queues[i]
			}
		}
	}
	return nil, nil
}
