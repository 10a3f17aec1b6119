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

// commitsMemory bounds a Commits, bytes. It then holds 1.2 million half messages, which is more than the index of
// waiting messages remembers.
const commitsMemory = 32 << 20

// isHalf reports whether a record is a half message. No window has those: their repeats are dropped at the commit.
func isHalf(v *record.View) bool { return string(v.Topic) == rocketmq.TopicTransactionHalf }

// Commits finds the half messages that were delivered by their identity. An entry does not expire, because a
// transaction may stay open for much longer than a window; the oldest entries make room for new ones. Its methods must
// not be called concurrently.
type Commits struct {
	table    *table
	seed     uint64
	identity []byte
}

// NewCommits returns an empty Commits. Clear gives its memory back.
func NewCommits() *Commits {
	t := newTable(commitsMemory)
	t.maxEqual = t.maxSlots // an identity is delivered once in each window, and a late commit may need any of them
	return &Commits{table: t, seed: rand.Uint64()}
}

func (c *Commits) hashOf(half *record.View) uint64 {
	c.identity, _ = appendIdentity(binary.BigEndian.AppendUint64(c.identity[:0], c.seed), waiting.RealTopic(half), half)
	return xxhash.Sum64(c.identity)
}

// standstill is the present time and the expiry of every entry in a Commits, so that no entry expires.
const standstill = 1

// Add notes a half record that was delivered.
func (c *Commits) Add(half *record.View) {
	c.table.add(newEntry(c.hashOf(half), standstill, half.PhysicalOffset), standstill)
}

// Candidates returns the log offsets of the delivered half records that may have the identity of this one,
// newest first.
func (c *Commits) Candidates(half *record.View) []int64 {
	offsets := c.table.find(nil, c.hashOf(half), standstill)
	slices.Sort(offsets)
	slices.Reverse(offsets)
	return offsets
}

// Clear removes all entries.
func (c *Commits) Clear() { c.table.clear() }

// SameHalf reports whether two half records have one identity.
func SameHalf(a, b *record.View) bool {
	first, keyed := appendIdentity(nil, waiting.RealTopic(a), a)
	second, _ := appendIdentity(nil, waiting.RealTopic(b), b)
	return bytes.Equal(first, second) && (keyed || bytes.Equal(a.Body, b.Body))
}

// Span is the window of one topic.
type Span struct {
	Length time.Duration // 0: the topic has no window
	Since  int64         // when the topic got it, ms
}

// Span returns the window of a topic.
func (f *Filter) Span(topic string) Span {
	windows := f.windows()
	return Span{windows.ByTopic[topic], windows.Since[topic]}
}

// Holds reports whether two messages that were put at these times, ms, are within the window of each other.
func (s Span) Holds(a, b int64) bool {
	return s.Length > 0 && min(a, b) >= s.Since && max(a-b, b-a) <= s.Length.Milliseconds()
}
