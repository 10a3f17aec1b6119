package keyindex

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Lengths in a file, bytes.
const (
	headerSize = 40
	slotSize   = 4
	entrySize  = 20
)

// RocketMQ's layout.
const (
	DefaultSlots   = 5_000_000
	DefaultEntries = 20_000_000
)

// Layout is the number of slots and of entries in each file. A file does not state them.
type Layout struct {
	Slots   int32 `json:"slots"`   // maxHashSlotNum
	Entries int32 `json:"entries"` // maxIndexNum; entry 0 is never used
}

// slotAt is the position of the slot of a hash among the slots.
func (l Layout) slotAt(hash int32) int64 { return int64(hash%l.Slots) * slotSize }

// entryAt is the position of an entry in the file.
func (l Layout) entryAt(n int32) int64 {
	return headerSize + int64(l.Slots)*slotSize + int64(n)*entrySize
}

func (l Layout) fileSize() int64 { return l.entryAt(l.Entries) }

type header struct {
	BeginTime   int64 `json:"beginTime"`
	EndTime     int64 `json:"endTime"`
	BeginOffset int64 `json:"beginOffset"`
	EndOffset   int64 `json:"endOffset"`
	UsedSlots   int32 `json:"usedSlots"`
	Next        int32 `json:"next"` // number of the next entry
}

func decodeHeader(b []byte) header {
	return header{int64At(b), int64At(b[8:]), int64At(b[16:]), int64At(b[24:]), int32At(b[32:]), int32At(b[36:])}
}

func (h header) encode() []byte {
	var b []byte
	for _, v := range []int64{h.BeginTime, h.EndTime, h.BeginOffset, h.EndOffset} {
		b = appendInt64(b, v)
	}
	return appendInt32(appendInt32(b, h.UsedSlots), h.Next)
}

// seconds is a store time as an entry holds it.
func (h header) seconds(storeTime int64) int32 {
	if h.BeginTime <= 0 || storeTime <= h.BeginTime {
		return 0
	}
	return int32(min((storeTime-h.BeginTime)/1000, math.MaxInt32))
}

type entry struct {
	hash    int32
	offset  int64
	seconds int32
	prev    int32 // the entry before it in its slot; 0: none
}

func decodeEntry(b []byte) entry {
	return entry{int32At(b), int64At(b[4:]), int32At(b[12:]), int32At(b[16:])}
}

func (e entry) append(b []byte) []byte {
	return appendInt32(appendInt32(appendInt64(appendInt32(b, e.hash), e.offset), e.seconds), e.prev)
}

func int32At(b []byte) int32               { return int32(binary.BigEndian.Uint32(b)) }
func int64At(b []byte) int64               { return int64(binary.BigEndian.Uint64(b)) }
func appendInt32(b []byte, v int32) []byte { return binary.BigEndian.AppendUint32(b, uint32(v)) }
func appendInt64(b []byte, v int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(v)) }

// key is one key of a record.
type key struct {
	hash              int32
	offset, storeTime int64
}

// hashOf is the absolute value of Java's hash code of "topic#word".
func hashOf(topic, word []byte) int32 {
	h := record.HashCode(31*record.HashCode(0, topic)+'#', word)
	return max(h, -h, 0) // the lowest number has no absolute value
}

// keysOf returns the properties UNIQ_KEY and KEYS. Of two with one name the later counts.
func keysOf(v *record.View) (unique, words []byte) {
	record.EachProperty(v.Properties, func(name, value []byte) bool {
		switch string(name) {
		case record.PropertyUniqueKey:
			unique = value
		case record.PropertyKeys:
			words = value
		}
		return true
	})
	return unique, words
}

// appendKeys appends the keys of a record in the order of their entries.
func appendKeys(keys []key, v *record.View) []key {
	if record.Transaction(v.SysFlag) == record.TransactionRollback {
		return keys
	}
	unique, words := keysOf(v)
	if unique != nil {
		keys = append(keys, key{hashOf(v.Topic, unique), v.PhysicalOffset, v.StoreTimestamp})
	}
	for len(words) > 0 {
		var word []byte
		if word, words, _ = bytes.Cut(words, []byte{' '}); len(word) > 0 {
			keys = append(keys, key{hashOf(v.Topic, word), v.PhysicalOffset, v.StoreTimestamp})
		}
	}
	return keys
}
