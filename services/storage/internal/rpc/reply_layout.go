package rpc

import (
	"context"
	"sync"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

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
