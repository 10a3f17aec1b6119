package groupmeta

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/services/internal/packed"
)

// Queue names a consumer group's place in a queue of a stored topic.
type Queue struct {
	Group, Topic string
	ID           int32
}

func (at Queue) append(b []byte) []byte {
	return binary.AppendUvarint(groupTopic{at.Group, at.Topic}.append(b), uint64(max(at.ID, 0)))
}

func (Queue) read(r *packed.Reader) Queue {
	return Queue{r.Text(), r.Text(), int32(r.Uvarint(math.MaxInt32))}
}

type groupTopic struct{ group, topic string }

func (at groupTopic) append(b []byte) []byte {
	return packed.AppendText(packed.AppendText(b, at.group), at.topic)
}

func (groupTopic) read(r *packed.Reader) groupTopic { return groupTopic{r.Text(), r.Text()} }

// hashedKey is a key whose size does not depend on names that clients choose.
type hashedKey uint64

func (h hashedKey) append(b []byte) []byte { return binary.AppendUvarint(b, uint64(h)) }

func (hashedKey) read(r *packed.Reader) hashedKey { return hashedKey(r.Uvarint(math.MaxUint64)) }

func consumerKey(q Queue, client string) hashedKey {
	return hashedKey(xxhash.Sum64(fmt.Appendln(nil, q.Group, q.Topic, q.ID, client)))
}

func startTimeKey(group, topic string) hashedKey {
	return hashedKey(xxhash.Sum64(fmt.Appendln(nil, group, topic)))
}
