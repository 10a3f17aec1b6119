package lane

import (
	"encoding/binary"
	"math"
	"time"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// readKind is the first byte of a read.
type readKind byte

const (
	kindGet readKind = iota + 1
	kindGetMany
	kindGetRecords // It is a Get whose records follow the answer's frame.
	kindFirstLookup
)

// These are the first bytes of answers.
const (
	answerFailed byte = iota
	answerOK
)

const (
	// readHeadSize is the size of a readHead.
	readHeadSize = 7
	// maxReadFrame is the largest request on a lane. A larger one goes by gRPC.
	maxReadFrame = 64 << 10
	// maxAdded bounds Placement.Added, and maxRecords the records of an answer.
	maxAdded, maxRecords = 1024, 1024
)

// readHead precedes the request of a read.
type readHead struct {
	kind    readKind
	timeout time.Duration
	added   int
}

func (h readHead) appendTo(b []byte) []byte {
	millis := min(max((h.timeout+time.Millisecond-1).Milliseconds(), 0), math.MaxUint32)
	b = binary.BigEndian.AppendUint32(append(b, byte(h.kind)), uint32(millis))
	return binary.BigEndian.AppendUint16(b, uint16(h.added))
}

// decodeRead returns the head of a read and its request.
func decodeRead(frame []byte) (h readHead, request proto.Message, _ error) {
	if len(frame) < readHeadSize {
		return h, nil, errMalformed.WithMsg("a read has only %d bytes", len(frame))
	}
	h = readHead{
		kind:    readKind(frame[0]),
		timeout: time.Duration(binary.BigEndian.Uint32(frame[1:])) * time.Millisecond,
		added:   int(binary.BigEndian.Uint16(frame[5:])),
	}
	switch {
	case h.added > maxAdded:
		return h, nil, errMalformed.WithMsg("a read asks for %d added bytes, more than %d", h.added, maxAdded)
	case h.kind == kindGet, h.kind == kindGetRecords:
		request = new(storagev1.GetRequest)
	case h.kind == kindGetMany:
		request = new(storagev1.GetManyRequest)
	case h.kind >= kindFirstLookup && int(h.kind-kindFirstLookup) < len(Lookups):
		request = Lookups[h.kind-kindFirstLookup].Request.ProtoReflect().New().Interface()
	default:
		return h, nil, errMalformed.WithMsg("a read is of the unknown kind %d", h.kind)
	}
	if err := proto.Unmarshal(frame[readHeadSize:], request); err != nil {
		return h, nil, errMalformed.Wrap(err)
	}
	return h, request, nil
}

// sizeTable has two numbers for each record of an answer: its size, and the room that it takes with its gap.
type sizeTable []byte

const (
	countSize, entrySize = 2, 8
)

func (t sizeTable) count() int     { return len(t) / entrySize }
func (t sizeTable) size(i int) int { return int(binary.BigEndian.Uint32(t[i*entrySize:])) }
func (t sizeTable) room(i int) int { return int(binary.BigEndian.Uint32(t[i*entrySize+4:])) }

// decodeAnswer fills in the reply of a read, or returns the storage's refusal. The records of the table take at most
// maxBytes without their gaps.
func decodeAnswer(frame []byte, h readHead, maxBytes int, reply proto.Message) (_ sizeTable, refusal, malformed error) {
	if len(frame) > 0 && frame[0] == answerFailed {
		var s statuspb.Status
		if proto.Unmarshal(frame[1:], &s) != nil || s.GetCode() == 0 {
			return nil, nil, errMalformed
		}
		return nil, grpcx.FromStatus(status.ErrorProto(&s)), nil
	}
	if len(frame) < 1+countSize || frame[0] != answerOK {
		return nil, nil, errMalformed
	}
	count, rest := int(binary.BigEndian.Uint16(frame[1:])), frame[1+countSize:]
	if count > maxRecords || count*entrySize > len(rest) || count > 0 && h.kind != kindGetRecords {
		return nil, nil, errMalformed
	}
	table := sizeTable(rest[:count*entrySize])
	for i := range count {
		size, gap := table.size(i), table.room(i)-table.size(i)
		if maxBytes -= size; size <= 0 || maxBytes < 0 || gap < 0 || gap > h.added+1 {
			return nil, nil, errMalformed
		}
	}
	return table, nil, proto.Unmarshal(rest[len(table):], reply)
}
