package sendgroup

import (
	"math"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// The sizes of an encoded result, in bytes.
const minResultSize, usualResultSize = 12, 80

// EncodeOutcomes returns the encoding of outcomes.
func EncodeOutcomes(outcomes []Outcome) []byte {
	count := 0
	for _, o := range outcomes {
		count += len(o.Results)
	}
	b := appendVarints(make([]byte, 0, count*usualResultSize), int64(count))
	for _, o := range outcomes {
		b = appendVarints(b, int64(o.SendNumber), int64(len(o.Results)))
		if o.Err != nil {
			encoded, _ := proto.Marshal(status.Convert(grpcx.ToStatus(o.Err)).Proto()) // ToStatus makes valid texts.
			b = appendBytes(b, encoded)
		}
		for _, r := range o.Results {
			b = appendVarints(b, int64(r.GetStatus()), r.GetOffset(), int64(r.GetSize()), int64(r.GetQueueId()),
				r.GetQueueOffset(), int64(r.GetAckedSlaves()), int64(r.GetFlushedSlaves()), boolToInt(r.GetRepeat()))
			b = appendBytes(appendBytes(b, r.GetMessageId()), r.GetReason())
			b = appendBytes(appendBytes(b, r.GetTransactionId()), r.GetRecallHandle())
		}
	}
	return b
}

// DecodeOutcomes appends the outcomes that EncodeOutcomes has encoded to a list.
func DecodeOutcomes(list []Outcome, encoded []byte) ([]Outcome, error) {
	r, all := &fieldReader{data: encoded}, string(encoded) // All texts share one string.
	text := func(field string) string {
		size := len(r.bytes(field))
		return all[r.offset-size : r.offset]
	}
	free := NewResults(int(r.varintInRange("results", 0, int64(len(encoded)/minResultSize))))
	for r.more() {
		o := Outcome{SendNumber: uint64(r.varintInRange("number", 1, math.MaxInt64))}
		if count := r.varintInRange("results", 0, int64(len(free))); count > 0 {
			o.Results, free = free[:count:count], free[count:]
		} else {
			o.Err = r.statusError()
		}
		for _, result := range o.Results {
			result.Status, result.Offset = storagev1.PutStatus(r.int32("status")), r.int64("offset")
			result.Size, result.QueueId, result.QueueOffset = r.int32("size"), r.int32("queue_id"), r.int64("queue_offset")
			result.AckedSlaves, result.FlushedSlaves = r.int32("acked_slaves"), r.int32("flushed_slaves")
			if r.varintInRange("repeat", 0, 1) == 1 {
				result.Repeat = new(true)
			}
			result.MessageId, result.Reason = text("message_id"), text("reason")
			result.TransactionId, result.RecallHandle = text("transaction_id"), text("recall_handle")
		}
		list = append(list, o)
	}
	return list, r.err
}

// statusError reads the error of an outcome.
func (r *fieldReader) statusError() error {
	var s statuspb.Status
	if proto.Unmarshal(r.bytes("error"), &s) != nil || s.GetCode() == 0 {
		r.fail("error")
	}
	return grpcx.FromStatus(status.ErrorProto(&s))
}
