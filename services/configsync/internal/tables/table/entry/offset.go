package entry

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

// NoOffset is the offset of a queue whose offset was removed by a reset.
const NoOffset = -1

// MaxResetEpoch is the last reset epoch; a table that has reached it takes no reset any more.
const MaxResetEpoch = math.MaxUint32

// QueueOffset is a consumer group's offset in one queue.
type QueueOffset struct {
	Queue      int32
	ResetEpoch uint32 // the number of the last reset of this offset, counted over the table
	Offset     int64  // next offset to consume, or NoOffset
}

// Join returns the higher of two offsets of one queue: the later reset wins, and within one reset the greater offset.
func (q QueueOffset) Join(o QueueOffset) QueueOffset {
	if o.ResetEpoch > q.ResetEpoch || o.ResetEpoch == q.ResetEpoch && o.Offset > q.Offset {
		return o
	}
	return q
}

// Offsets holds a group's offsets in a topic, by queue. A value is never changed.
type Offsets struct {
	queues []QueueOffset // in the order of the queues
}

// NewOffsets returns the offsets of these queues, which may come in any order. Two offsets of one queue are joined.
func NewOffsets(queues ...QueueOffset) *Offsets {
	return new(Offsets).JoinAll(queues)
}

// Len returns the number of queues, removed ones included.
func (o *Offsets) Len() int { return len(o.queues) }

// All returns the queues in their order, removed ones included.
func (o *Offsets) All() iter.Seq[QueueOffset] { return slices.Values(o.queues) }

func (o *Offsets) indexOfQueue(queue int32) (int, bool) {
	return slices.BinarySearchFunc(o.queues, QueueOffset{Queue: queue}, compareByQueue)
}

func compareByQueue(a, b QueueOffset) int { return cmp.Compare(a.Queue, b.Queue) }

// Get returns the offset of a queue. One that was removed is there too, with NoOffset.
func (o *Offsets) Get(queue int32) (QueueOffset, bool) {
	if o == nil {
		return QueueOffset{}, false
	}
	if i, ok := o.indexOfQueue(queue); ok {
		return o.queues[i], true
	}
	return QueueOffset{}, false
}

// JoinAll returns o joined with these queues, which may come in any order. It returns o itself if they change nothing.
func (o *Offsets) JoinAll(queues []QueueOffset) *Offsets {
	fresh, brings := 0, false
	for _, q := range queues {
		own, found := o.Get(q.Queue)
		if !found {
			fresh++
		}
		brings = brings || !found || own.Join(q) != own
	}
	if !brings {
		return o
	}
	if !slices.IsSortedFunc(queues, compareByQueue) {
		queues = slices.SortedFunc(slices.Values(queues), compareByQueue)
	}
	out, own := make([]QueueOffset, 0, len(o.queues)+fresh), o.queues
	for _, q := range queues {
		for len(own) > 0 && own[0].Queue <= q.Queue {
			out, own = append(out, own[0]), own[1:]
		}
		if last := len(out) - 1; last >= 0 && out[last].Queue == q.Queue {
			out[last] = out[last].Join(q)
		} else {
			out = append(out, q)
		}
	}
	return &Offsets{queues: append(out, own...)}
}

// Join returns the higher offset of each queue. It returns o itself if other changes nothing.
func (o *Offsets) Join(other *Offsets) *Offsets { return o.JoinAll(other.queues) }

// MaxResetEpoch returns the highest reset epoch of all queues.
func (o *Offsets) MaxResetEpoch() uint32 {
	var epoch uint32
	for _, q := range o.queues {
		epoch = max(epoch, q.ResetEpoch)
	}
	return epoch
}

// Kind is ConsumerOffsets.
func (o *Offsets) Kind() Kind { return ConsumerOffsets }

// Equal reports whether all queues have equal offsets and reset epochs.
func (o *Offsets) Equal(v Value) bool {
	other, ok := v.(*Offsets)
	return ok && slices.Equal(o.queues, other.queues)
}

// ReadOffsetsJSON reads a map from queue to offset. Its reset epochs are 0.
func ReadOffsetsJSON(r *fastjson.Reader) (*Offsets, error) {
	o := &Offsets{}
	err := r.Object(func(key []byte) error {
		queue, err := strconv.ParseInt(string(key), 10, 32)
		if err != nil || queue < 0 {
			return r.Shape("queue %.40q", key)
		}
		offset, err := r.Int(NoOffset, math.MaxInt64)
		if err != nil {
			return err
		}
		i, found := o.indexOfQueue(int32(queue))
		if found {
			return r.Syntax("queue %d is listed twice", queue)
		}
		o.queues = slices.Insert(o.queues, i, QueueOffset{Queue: int32(queue), Offset: offset})
		return nil
	})
	o.queues = slices.Clip(o.queues)
	return o, err
}

// AppearsInJSON reports whether the offset is written into RocketMQ's JSON. NoOffset is left out after a reset, but is
// kept if it came from a file.
func (q QueueOffset) AppearsInJSON() bool { return q.Offset != NoOffset || q.ResetEpoch == 0 }

// WriteJSON writes the map from queue to offset.
func (o *Offsets) WriteJSON(w *fastjson.Writer) {
	w.Begin()
	for _, q := range o.queues {
		if q.AppearsInJSON() {
			w.IntKey(int64(q.Queue))
			w.Int(q.Offset)
		}
	}
	w.End()
}

// HasAnyOffset reports whether a group has an offset in any queue. The receiver may be nil.
func (o *Offsets) HasAnyOffset() bool {
	return o != nil && slices.ContainsFunc(o.queues, func(q QueueOffset) bool { return q.Offset != NoOffset })
}

// AppearsInJSON reports whether the entry is written into RocketMQ's JSON, which it is unless resets have removed all
// its queues.
func (o *Offsets) AppearsInJSON() bool {
	return len(o.queues) == 0 || slices.ContainsFunc(o.queues, QueueOffset.AppearsInJSON)
}

// AppendJSON appends the compact form, without reset epochs.
func (o *Offsets) AppendJSON(b []byte) []byte {
	w := fastjson.NewWriter(b, false)
	o.WriteJSON(w)
	return w.Bytes()
}

// DelayOffset is the delivery offset of one delay level.
type DelayOffset struct {
	Offset     int64  // next offset in the level's queue
	ResetEpoch uint32 // the number of the last reset of this offset, counted over the table
}

func (d *DelayOffset) asQueueOffset() QueueOffset {
	return QueueOffset{ResetEpoch: d.ResetEpoch, Offset: d.Offset}
}

// Join returns the higher of two offsets of a delay level.
func (d *DelayOffset) Join(o *DelayOffset) *DelayOffset {
	if d.asQueueOffset().Join(o.asQueueOffset()) == d.asQueueOffset() {
		return d
	}
	return o
}

// Kind is DelayOffsets.
func (d *DelayOffset) Kind() Kind { return DelayOffsets }

// Equal reports whether offset and reset epoch are equal.
func (d *DelayOffset) Equal(v Value) bool {
	o, ok := v.(*DelayOffset)
	return ok && *d == *o
}

// AppendJSON appends the offset.
func (d *DelayOffset) AppendJSON(b []byte) []byte { return strconv.AppendInt(b, d.Offset, 10) }
