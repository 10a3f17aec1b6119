package dedup

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// commitsMemory bounds the bytes of CommittedHalfIndex. That is room for 1.2 million half messages, more than the index
// of waiting messages remembers.
const commitsMemory = 32 << 20

// isHalf reports whether a record is a half message. No window has those: their duplicates are dropped at the commit.
func isHalf(v *record.View) bool { return string(v.Topic) == rocketmq.TopicTransactionHalf }

// CommittedHalfIndex looks up delivered half messages by their identity. An entry does not expire, because a
// transaction may stay open for much longer than a window; the oldest entries make room for new ones. Its methods must
// not be called concurrently.
type CommittedHalfIndex struct {
	table  *table
	seed   uint64
	keyBuf []byte
}

// NewCommittedHalfIndex returns an empty set. Clear gives its memory back.
func NewCommittedHalfIndex() *CommittedHalfIndex {
	t := newTable(commitsMemory)
	t.maxPerHash = t.maxSlotsPerShard // an identity is delivered once per window; a late commit may need any of them
	return &CommittedHalfIndex{table: t, seed: rand.Uint64()}
}

func (c *CommittedHalfIndex) hashOf(half *record.View) uint64 {
	c.keyBuf, _ = appendIdentity(binary.BigEndian.AppendUint64(c.keyBuf[:0], c.seed), waiting.RealTopic(half), half)
	return xxhash.Sum64(c.keyBuf)
}

// frozenTime is both the present time and the expiry of every entry in CommittedHalfIndex, so that no entry expires.
const frozenTime = 1

// Add registers a half message that was committed.
func (c *CommittedHalfIndex) Add(half *record.View) {
	c.table.add(newEntry(c.hashOf(half), frozenTime, half.PhysicalOffset), frozenTime)
}

// CandidateOffsets returns the log offsets of the delivered half records that may equal this one, newest first.
func (c *CommittedHalfIndex) CandidateOffsets(half *record.View) []int64 {
	offsets := c.table.find(nil, c.hashOf(half), frozenTime)
	slices.Sort(offsets)
	slices.Reverse(offsets)
	return offsets
}

// Clear removes all entries.
func (c *CommittedHalfIndex) Clear() { c.table.clear() }

// SameHalfMessage reports whether two half records have one identity.
func SameHalfMessage(a, b *record.View) bool {
	first, keyed := appendIdentity(nil, waiting.RealTopic(a), a)
	second, _ := appendIdentity(nil, waiting.RealTopic(b), b)
	return bytes.Equal(first, second) && (keyed || bytes.Equal(a.Body, b.Body))
}

// TopicWindow is the deduplication window of one topic.
type TopicWindow struct {
	Length    time.Duration // 0: the topic has no window
	EnabledAt int64         // when the topic got its window, in Unix ms
}

// TopicWindow returns the deduplication window of a topic.
func (f *Filter) TopicWindow(topic string) TopicWindow {
	windows := f.currentWindows()
	return TopicWindow{windows.ByTopic[topic], windows.EnabledAt[topic]}
}

// CoversBoth reports whether two messages that were put at these times, ms, are within the window of each other.
func (s TopicWindow) CoversBoth(a, b int64) bool {
	return s.Length > 0 && min(a, b) >= s.EnabledAt && max(a-b, b-a) <= s.Length.Milliseconds()
}
