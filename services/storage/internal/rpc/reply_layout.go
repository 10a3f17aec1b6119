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

// usualRead is the number of messages for which classic clients ask by default. A read of more is wide.
const usualRead = 32

// recordLists has memory for the decoded records of a read, which is as large as small messages themselves.
var recordLists = sync.Pool{New: func() any { return new([]store.Record) }}

// takeList returns store.Layout.Records for a raw read, whose answer keeps only the bytes.
func takeList() *[]store.Record {
	list, _ := recordLists.Get().(*[]store.Record)
	return list
}

func releaseList(list *[]store.Record) {
	clear(*list) // the pool keeps no buffer alive
	*list = (*list)[:0]
	recordLists.Put(list)
}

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
	list := takeList()
	defer releaseList(list)
	var buffer []byte
	resp, err := read(store.Layout{Gap: recordPrefix, Records: list, Buffer: func(size int) []byte {
		buffer = grpcx.ReplyBuffer(ctx, recordPrefix+size)
		return buffer[recordPrefix:]
	}})
	if err != nil {
		return nil, err
	}
	records, at := resp.GetRecords(), 0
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
