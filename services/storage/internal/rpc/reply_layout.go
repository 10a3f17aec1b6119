package rpc

import (
	"context"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// wideRead is the number of messages for which a proxy asks when it reads ahead.
const wideRead = 512

// wideLists has memory for the decoded records of a read, which is as large as small messages themselves.
var wideLists = sync.Pool{New: func() any { return new([wideRead]store.Record) }}

// replyLayout lets the reads of a call make little garbage.
func replyLayout(ctx context.Context) store.Layout {
	return store.Layout{Buffer: func(size int) []byte { return grpcx.ReplyBuffer(ctx, size) }}
}

// recordPrefix is the size of what precedes a record in an encoded GetResponse: the tag of the field records, and the
// length as a varint that is padded to five bytes.
const recordPrefix, recordsTag = 6, 7<<3 | byte(protowire.BytesType)

// readWide makes a raw read whose records are copied from the log straight to their places in the encoded reply.
func readWide(
	ctx context.Context, read func(store.Layout) (*storagev1.GetResponse, error),
) (*storagev1.GetResponse, error) {
	list, _ := wideLists.Get().(*[wideRead]store.Record)
	defer wideLists.Put(list)
	var buffer []byte
	resp, err := read(store.Layout{Gap: recordPrefix, Records: list[:], Buffer: func(size int) []byte {
		buffer = grpcx.ReplyBuffer(ctx, recordPrefix+size)
		return buffer[recordPrefix:]
	}})
	if err != nil {
		clear(list[:]) // the pool keeps no buffer alive
		return nil, err
	}
	records, at := resp.GetRecords(), 0
	clear(list[:min(len(records)+1, wideRead)])
	for _, raw := range records {
		const more = 0x80
		n := len(raw)
		prefix := [recordPrefix]byte{
			recordsTag, byte(n) | more, byte(n>>7) | more, byte(n>>14) | more, byte(n>>21) | more, byte(n >> 28),
		}
		at += copy(buffer[at:], prefix[:]) + n
	}
	resp.Records = nil
	grpcx.ReplyInPlace(ctx, buffer[:at], proto.CloneOf(resp))
	resp.Records = records
	return resp, nil
}
