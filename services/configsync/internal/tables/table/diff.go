package table

import (
	"fmt"
	"iter"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Difference is an entry, or a field of one, in which two tables differ.
type Difference struct {
	Kind  entry.Kind
	Key   string
	Field string // the JSON field, "queue 3", or empty: the whole entry
	// Left and Right are the two tables' values. A missing value is empty.
	Left, Right string
}

// Diff returns what differs between two tables of one kind, in the order of the keys. Versions are not compared.
func Diff(left, right *Table) iter.Seq[Difference] {
	return func(yield func(Difference) bool) {
		next, stop := iter.Pull(right.Ascend(""))
		defer stop()
		r, more := next()
		for l := range left.Ascend("") {
			for ; more && r.Key < l.Key; r, more = next() {
				if !yield(Difference{Kind: left.kind, Key: r.Key, Right: jsonText(r.Value)}) {
					return
				}
			}
			if !more || r.Key != l.Key {
				if !yield(Difference{Kind: left.kind, Key: l.Key, Left: jsonText(l.Value)}) {
					return
				}
				continue
			}
			if !l.Value.Equal(r.Value) && !diffValues(left.kind, l, r, yield) {
				return
			}
			r, more = next()
		}
		for ; more; r, more = next() {
			if !yield(Difference{Kind: left.kind, Key: r.Key, Right: jsonText(r.Value)}) {
				return
			}
		}
	}
}

func jsonText(v entry.Value) string { return string(v.AppendJSON(nil)) }

func diffValues(kind entry.Kind, l, r Entry, yield func(Difference) bool) bool {
	if lo, ok := l.Value.(*entry.Offsets); ok {
		if ro, ok := r.Value.(*entry.Offsets); ok {
			return diffOffsets(kind, l.Key, lo, ro, yield)
		}
	}
	if ld, ok := l.Value.(*entry.DelayOffset); ok {
		if rd, ok := r.Value.(*entry.DelayOffset); ok {
			return yield(Difference{
				Kind: kind, Key: l.Key, Left: offsetText(ld.Offset, ld.ResetEpoch), Right: offsetText(rd.Offset, rd.ResetEpoch),
			})
		}
	}
	for _, f := range entry.Differences(l.Value, r.Value) {
		if !yield(Difference{Kind: kind, Key: l.Key, Field: f.Name, Left: f.Left, Right: f.Right}) {
			return false
		}
	}
	return true
}

func diffOffsets(kind entry.Kind, key string, l, r *entry.Offsets, yield func(Difference) bool) bool {
	for q := range l.Join(r).All() {
		d := Difference{Kind: kind, Key: key, Field: fmt.Sprintf("queue %d", q.Queue)}
		if o, ok := l.Get(q.Queue); ok {
			d.Left = offsetText(o.Offset, o.ResetEpoch)
		}
		if o, ok := r.Get(q.Queue); ok {
			d.Right = offsetText(o.Offset, o.ResetEpoch)
		}
		if d.Left != d.Right && !yield(d) {
			return false
		}
	}
	return true
}

func offsetDifference(kind entry.Kind, key string, l, r entry.QueueOffset) Difference {
	d := Difference{
		Kind: kind, Key: key, Left: offsetText(l.Offset, l.ResetEpoch), Right: offsetText(r.Offset, r.ResetEpoch),
	}
	if kind == entry.ConsumerOffsets {
		d.Field = fmt.Sprintf("queue %d", l.Queue)
	}
	return d
}

// offsetText is an offset as an operator reads it: with its reset epoch if it has one.
func offsetText(offset int64, epoch uint32) string {
	if epoch == 0 {
		return fmt.Sprint(offset)
	}
	return fmt.Sprintf("%d (epoch %d)", offset, epoch)
}
