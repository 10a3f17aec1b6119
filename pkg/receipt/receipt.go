package receipt

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"math"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// ErrInvalid refuses a handle that is malformed, forged, of another group, topic or broker, or no longer current.
var ErrInvalid = errdefs.New(errdefs.InvalidArgument, "INVALID_RECEIPT_HANDLE", "the receipt handle is malformed").
	WithRemedy("use the unchanged handle of the latest delivery; an unfinished message is delivered again")

// Source says in which topic a message for a group is stored.
type Source uint32

// Sources.
const (
	Original Source = iota // the topic itself
	Retry                  // %RETRY%group_topic
	RetryV2                // %RETRY%group+topic, which only RocketMQ writes
	Sources                // their number
)

// Topic returns the name of the stored topic.
func (s Source) Topic(group, topic string) string {
	switch s {
	case Retry:
		return rocketmq.RetryPrefix + group + "_" + topic
	case RetryV2:
		return rocketmq.RetryPrefix + group + "+" + topic
	default:
		return topic
	}
}

// Receipt names one delivery of one message. No number is negative.
type Receipt struct {
	Broker, Group, Topic string
	Source               Source
	QueueID              int32
	QueueOffset          int64
	Position             int64 // offset of the record in the log
	Epoch                int64
	ResetEpoch           uint32
	Attempt              int32 // from 1
	Delivery             uint64

	seal uint64
}

const (
	version   = 1
	fixed     = 17   // bytes of version, seal and delivery
	maxHandle = 2048 // characters
	usual     = 192  // bytes that most receipts fit into
)

func (r *Receipt) append(b []byte, seal uint64) []byte {
	b = binary.BigEndian.AppendUint64(append(b, version), seal)
	b = binary.BigEndian.AppendUint64(b, r.Delivery)
	for _, n := range [...]int64{
		int64(r.Source), int64(r.QueueID), r.QueueOffset, r.Position, r.Epoch, int64(r.ResetEpoch), int64(r.Attempt),
	} {
		b = binary.AppendVarint(b, n)
	}
	b = append(append(b, r.Group...), ' ')
	b = append(append(b, r.Topic...), ' ')
	return append(b, r.Broker...)
}

func (r *Receipt) sum(key uint64) uint64 {
	sum := sha256.Sum256(r.append(make([]byte, 0, usual), key))
	return binary.BigEndian.Uint64(sum[:])
}

// Handle returns the text of r, sealed with the key of its epoch.
func (r *Receipt) Handle(key uint64) string {
	return base64.RawURLEncoding.EncodeToString(r.append(make([]byte, 0, usual), r.sum(key)))
}

// SealedBy reports whether a parsed handle was made with this key and has not been changed.
func (r *Receipt) SealedBy(key uint64) bool { return r.seal == r.sum(key) }

// Parse decodes a handle. It does not check the seal.
func Parse(handle string) (Receipt, error) {
	if len(handle) > maxHandle {
		return Receipt{}, ErrInvalid
	}
	b, err := base64.RawURLEncoding.Strict().AppendDecode(make([]byte, 0, usual), []byte(handle))
	if err != nil || len(b) < fixed || b[0] != version {
		return Receipt{}, ErrInvalid
	}
	rest, ok := b[fixed:], true
	next := func(most int64) int64 {
		v, n := binary.Varint(rest)
		rest, ok = rest[max(n, 0):], ok && n > 0 && v >= 0 && v <= most
		return v
	}
	r := Receipt{
		seal: binary.BigEndian.Uint64(b[1:]), Delivery: binary.BigEndian.Uint64(b[9:]),
		Source: Source(next(int64(Sources - 1))), QueueID: int32(next(math.MaxInt32)), QueueOffset: next(math.MaxInt64),
		Position: next(math.MaxInt64), Epoch: next(math.MaxInt64), ResetEpoch: uint32(next(math.MaxUint32)),
		Attempt: int32(next(math.MaxInt32)),
	}
	group, names, _ := strings.Cut(string(rest), " ")
	topic, broker, found := strings.Cut(names, " ")
	if !ok || !found || group == "" || topic == "" {
		return Receipt{}, ErrInvalid
	}
	r.Group, r.Topic, r.Broker = group, topic, broker
	return r, nil
}
