package chunk

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/metadata/tablechunk"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// Errors.
var (
	// ErrChunk says that the bytes are not a chunk of the topic table.
	ErrChunk = tablechunk.ErrBroken.WithRemedy("storage and configsync should run the same version")
	// ErrIncomplete says that chunks of a sequence are missing.
	ErrIncomplete = tablechunk.ErrIncomplete
)

// Topic has the settings of a topic that a storage obeys.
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
type Version tablechunk.Version

// Before reports whether v is older than o.
func (v Version) Before(o Version) bool {
	return slices.Compare([]int64{v.Epoch, v.Counter, v.Timestamp}, []int64{o.Epoch, o.Counter, o.Timestamp}) < 0
}

// Delta has the changes between two versions of the table. With IsFullTable, it has the entire table, and no From.
type Delta struct {
	IsFullTable   bool
	From, To      Version
	TableHash     uint64 // hash of the table at To
	DeletedTopics []string
	ChangedTopics []Topic // a topic that is in both was deleted and came back
}

// Assembler puts the chunks of one sequence together. The zero value waits for the first one.
type Assembler struct {
	chunkReader tablechunk.SequenceReader
	delta       deltaBuilder
}

// Add takes the next chunk. After an error the Assembler must be thrown away.
func (a *Assembler) Add(data []byte) error {
	err := a.chunkReader.Add(data, &a.delta)
	if errors.Is(err, tablechunk.ErrBroken) || errors.Is(err, tablechunk.ErrNewer) {
		return ErrChunk.WithMsg("not a chunk of the topic table").Wrap(err)
	}
	return err
}

// Done reports whether the last chunk has arrived.
func (a *Assembler) Done() bool { return a.chunkReader.Done() }

// Delta returns the delta, or ErrIncomplete when chunks are missing.
func (a *Assembler) Delta() (*Delta, error) {
	if err := a.chunkReader.CheckDone(); err != nil {
		return nil, err
	}
	return (*Delta)(&a.delta), nil
}

// deltaBuilder makes a Delta of what the chunks hold. It implements tablechunk.EntryReceiver.
type deltaBuilder Delta

func (c *deltaBuilder) Begin(h tablechunk.Head) error {
	if h.Kind != tablechunk.Topics {
		return tablechunk.ErrBroken.WithMsg("a chunk of kind %d, want %d", h.Kind, tablechunk.Topics)
	}
	c.IsFullTable, c.From, c.To, c.TableHash = h.Full, Version(h.From), Version(h.To), h.TableHash
	return nil
}

// ReadUnknown passes over the fields beside the table, which mean nothing to a storage.
func (c *deltaBuilder) ReadUnknown(r *packed.Reader) { readNameValuePairs(r, func(_, _ []byte) {}) }

func (c *deltaBuilder) Delete(key string, _ int64) { c.DeletedTopics = append(c.DeletedTopics, key) }

func (c *deltaBuilder) ReadEntry(r *packed.Reader, _ int64, _ uint32) error {
	t := Topic{Name: r.Text()}
	r.Byte() // order and filter type
	t.ReadQueues, t.WriteQueues, t.Perm = r.Int32(), r.Int32(), r.Int32()
	r.Int32() // topicSysFlag
	readNameValuePairs(r, t.parseAttribute)
	readNameValuePairs(r, t.parseExtraField)
	c.ChangedTopics = append(c.ChangedTopics, t)
	return nil
}

// readNameValuePairs reads a list of names with values.
func readNameValuePairs(r *packed.Reader, take func(name, value []byte)) {
	for n := r.Uvarint(math.MaxInt32); n > 0 && r.Err() == nil; n-- {
		take(r.Take(r.Count()), r.Take(r.Count()))
	}
}

func (t *Topic) parseAttribute(name, value []byte) {
	if string(name) == rocketmq.AttributeDedupWindow {
		t.DedupWindow = string(value)
	}
}

// parseExtraField takes a field that RocketMQ does not know. A value that is no number counts as 0.
func (t *Topic) parseExtraField(name, value []byte) {
	switch string(name) {
	case rocketmq.FieldGraceQueues:
		queues, _ := strconv.ParseInt(string(value), 10, 32)
		t.GraceQueues = int32(queues)
	case rocketmq.FieldDedupSince:
		t.DedupSince, _ = strconv.ParseInt(string(value), 10, 64)
	case rocketmq.FieldGraceEnd:
		t.GraceEnd, _ = strconv.ParseInt(string(value), 10, 64)
	}
}
