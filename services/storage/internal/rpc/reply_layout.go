package rpc

import (
	"context"
	"sync"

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

// releaseList gives a list back to wideLists. It keeps no buffer alive there.
func releaseList(list *[wideRead]store.Record) {
	clear(list[:])
	wideLists.Put(list)
}
