package chunk

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// Errors.
var (
	// ErrChunk: bytes that are no chunk of the topic table.
	ErrChunk = errdefs.New(errdefs.DataLoss, "BROKEN_CHUNK", "not a chunk of the topic table").
			WithRemedy("storage and configsync should run the same version")
	// ErrIncomplete: a row of chunks of which a part is missing.
	ErrIncomplete = errdefs.New(errdefs.DataLoss, "TABLE_NOT_WHOLE", "the table is incomplete")
)

// Topic is what a storage obeys of a topic's config.
type Topic struct {
	Name                    string
	ReadQueues, WriteQueues int32
	Perm                    int32 // PermRead and PermWrite; other bits mean nothing here
	// GraceQueues take sends by the topic's old route until GraceEnd, in milliseconds since 1970.
	GraceQueues int32
	GraceEnd    int64
	// DedupWindow is the value of that attribute, and DedupSince when it was set, in milliseconds since 1970.
	DedupWindow string
	DedupSince  int64
}

// Permissions (RocketMQ: PermName).
const (
	PermWrite int32 = 2
	PermRead  int32 = 4
)

// Version is the table's DataVersion.
type Version struct{ State, Counter, Timestamp int64 }

// Before reports whether v is older than o.
func (v Version) Before(o Version) bool {
	return slices.Compare([]int64{v.State, v.Counter, v.Timestamp}, []int64{o.State, o.Counter, o.Timestamp}) < 0
}

// Delta is what leads from one version of the table to another; From means nothing where it is Full.
type Delta struct {
	Full     bool
	From, To Version
	Sum      uint64 // hash of the table at To
	Deleted  []string
	Topics   []Topic // a topic that is in both was deleted and came back
}

const (
	format     = 2
	kindTopics = 1

	flagFull        = 1
	flagLast        = 2
	flagSameUnknown = 4

	maxEntries = 1024    // of a chunk, and as many deletions
	maxBytes   = 4 << 20 // of a chunk
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// head precedes the entries; equal in all chunks of a row but for seq and last.
type head struct {
	full             bool
	from, to         Version
	sum              uint64
	entries, deleted uint64 // of the entire row
}

// Assembly puts the chunks of one row together. The zero value waits for the first one.
type Assembly struct {
	delta Delta
	head  head
	next  uint64
	done  bool
}

// Add takes the next chunk. After an error the Assembly must be thrown away.
func (a *Assembly) Add(data []byte) error {
	if len(data) < 4 || len(data) > maxBytes {
		return ErrChunk.WithMsg("a chunk of %d bytes", len(data))
	}
	body, sum := data[:len(data)-4], binary.BigEndian.Uint32(data[len(data)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return ErrChunk.WithMsg("the checksum of a chunk is wrong")
	}
	p := &parser{packed.NewReader(body, false)}
	h, seq, last := p.head()
	switch {
	case p.Err() != nil:
		return ErrChunk.Wrap(p.Err())
	case a.done || seq != a.next:
		return ErrIncomplete.With("chunk", seq).With("want", a.next)
	case a.next > 0 && h != a.head:
		return ErrIncomplete.With("chunk", seq).WithMsg("a chunk of another table in between")
	}
	a.head = h
	a.delta.Full, a.delta.From, a.delta.To, a.delta.Sum = h.full, h.from, h.to, h.sum
	p.body(&a.delta)
	if p.Err() != nil {
		return ErrChunk.Wrap(p.Err())
	}
	a.next++
	a.done = last
	topics, deleted := uint64(len(a.delta.Topics)), uint64(len(a.delta.Deleted))
	if topics > h.entries || deleted > h.deleted || last && (topics < h.entries || deleted < h.deleted) {
		return ErrIncomplete.With("topics", topics).With("want", h.entries).With("deleted", deleted).With("want_deleted", h.deleted)
	}
	return nil
}

// Done reports whether the last chunk was there.
func (a *Assembly) Done() bool { return a.done }

// Delta returns the delta, or ErrIncomplete when chunks are missing.
func (a *Assembly) Delta() (*Delta, error) {
	if !a.done {
		return nil, ErrIncomplete.With("chunks", a.next).WithMsg("the last chunk is missing")
	}
	return &a.delta, nil
}

// parser reads a chunk; the first error stays.
type parser struct{ *packed.Reader }

func (p *parser) version() Version {
	return Version{State: p.Varint(), Counter: p.Varint(), Timestamp: p.Varint()}
}

func (p *parser) head() (h head, seq uint64, last bool) {
	if f, kind := p.Byte(), p.Byte(); f != format || kind != kindTopics {
		p.Failf("a chunk of format %d and kind %d, want %d and %d", f, kind, format, kindTopics)
	}
	flags := p.Byte()
	if flags&^(flagFull|flagLast|flagSameUnknown) != 0 {
		p.Failf("flags %#x in a chunk", flags)
	}
	h.full, last = flags&flagFull != 0, flags&flagLast != 0
	seq = p.Uvarint(math.MaxInt32)
	h.from, h.to = p.version(), p.version()
	if sum := p.Take(8); sum != nil {
		h.sum = binary.BigEndian.Uint64(sum)
	}
	h.entries, h.deleted = p.Uvarint(math.MaxInt32), p.Uvarint(math.MaxInt32)
	if seq == 0 && flags&flagSameUnknown == 0 {
		p.pass() // fields beside the table: not a storage's business
	}
	return h, seq, last
}

// pass reads over names with values.
func (p *parser) pass() {
	for n := p.Uvarint(math.MaxInt32); n > 0 && p.Err() == nil; n-- {
		p.Take(p.Count())
		p.Take(p.Count())
	}
}

// topic reads a topic's name and config.
func (p *parser) topic() Topic {
	t := Topic{Name: p.Text()}
	p.Byte() // order and filter type
	t.ReadQueues, t.WriteQueues, t.Perm = p.Int32(), p.Int32(), p.Int32()
	p.Int32()                                                         // topicSysFlag
	for n := p.Uvarint(math.MaxInt32); n > 0 && p.Err() == nil; n-- { // attributes
		if name, value := p.Take(p.Count()), p.Take(p.Count()); string(name) == rocketmq.AttributeDedupWindow {
			t.DedupWindow = string(value)
		}
	}
	for n := p.Uvarint(math.MaxInt32); n > 0 && p.Err() == nil; n-- { // fields that RocketMQ does not know
		switch name, value := p.Take(p.Count()), p.Take(p.Count()); string(name) {
		case rocketmq.FieldGraceQueues:
			queues, _ := strconv.ParseInt(string(value), 10, 32) // what is no number gives no grace
			t.GraceQueues = int32(queues)
		case rocketmq.FieldDedupSince:
			t.DedupSince, _ = strconv.ParseInt(string(value), 10, 64)
		case rocketmq.FieldGraceEnd:
			t.GraceEnd, _ = strconv.ParseInt(string(value), 10, 64)
		}
	}
	return t
}

// body reads deletions and entries.
func (p *parser) body(d *Delta) {
	for n := p.Uvarint(maxEntries); n > 0 && p.Err() == nil; n-- {
		d.Deleted = append(d.Deleted, p.Text())
		p.Varint() // when
	}
	for p.Err() == nil {
		switch more := p.Byte(); {
		case p.Err() != nil:
			return
		case more == 0:
			if p.Left() > 0 {
				p.Failf("%d bytes behind the end of a chunk", p.Left())
			}
			return
		case more != 1:
			p.Failf("byte %d before an entry of a chunk", more)
			return
		}
		p.Varint()                // when
		p.Uvarint(math.MaxUint32) // fields that a file need not have
		d.Topics = append(d.Topics, p.topic())
	}
}
