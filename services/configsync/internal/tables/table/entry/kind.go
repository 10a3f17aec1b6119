package entry

import (
	"cmp"
	"fmt"
)

// Kind is one of the four tables.
type Kind uint8

// Kinds, in the order in which RocketMQ's slave asks for them. The numbers stand in files and messages.
const (
	Topics Kind = iota + 1
	ConsumerOffsets
	DelayOffsets
	Groups
)

// Kinds returns all four kinds.
func Kinds() []Kind { return []Kind{Topics, ConsumerOffsets, DelayOffsets, Groups} }

type kindNames struct{ name, file string }

func (k Kind) names() kindNames {
	switch k {
	case Topics:
		return kindNames{"topics", "topics.json"}
	case ConsumerOffsets:
		return kindNames{"consumer_offsets", "consumerOffset.json"}
	case DelayOffsets:
		return kindNames{"delay_offsets", "delayOffset.json"}
	case Groups:
		return kindNames{"groups", "subscriptionGroup.json"}
	}
	return kindNames{fmt.Sprintf("kind %d", uint8(k)), ""}
}

// String returns the kind in one word.
func (k Kind) String() string { return k.names().name }

// FileName returns the name of RocketMQ's file.
func (k Kind) FileName() string { return k.names().file }

// Valid reports whether k is one of the four kinds.
func (k Kind) Valid() bool { return k >= Topics && k <= Groups }

// IsOffsetTable reports whether the entries are offsets, which only grow unless they are reset.
func (k Kind) IsOffsetTable() bool { return k == ConsumerOffsets || k == DelayOffsets }

// Version is RocketMQ's DataVersion.
type Version struct {
	Epoch     int64 // stateVersion: the epoch of the master that made it
	Timestamp int64 // ms since 1970
	Counter   int64 // one more with each change
}

// Compare orders by epoch, counter, timestamp, as DataVersion#compare does.
func (v Version) Compare(o Version) int {
	return cmp.Or(cmp.Compare(v.Epoch, o.Epoch), cmp.Compare(v.Counter, o.Counter), cmp.Compare(v.Timestamp, o.Timestamp))
}

// Equal reports whether two versions are the same.
func (v Version) Equal(o Version) bool { return v == o }

// IsZero reports whether v is the version of a table that never changed.
func (v Version) IsZero() bool { return v == Version{} }

// Next is DataVersion#nextVersion; the state never goes back.
func (v Version) Next(state, nowMS int64) Version {
	return Version{Epoch: max(state, v.Epoch), Timestamp: nowMS, Counter: v.Counter + 1}
}

// String returns state/counter@timestamp.
func (v Version) String() string { return fmt.Sprintf("%d/%d@%d", v.Epoch, v.Counter, v.Timestamp) }
