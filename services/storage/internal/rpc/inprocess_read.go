package rpc

import (
	"context"
	"math"
	"sync"

	"google.golang.org/grpc/mem"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/node"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// usualRead is the number of messages for which classic clients ask.
const usualRead = 32

var recordLists = sync.Pool{New: func() any { return new([usualRead]store.Record) }}

// Read is a raw Get into one pooled buffer.
func (s *InProcess) Read(ctx context.Context, req *storagev1.GetRequest, room node.Room) (node.Records, error) {
	return grpcx.Enter(ctx, s.get, func(ctx context.Context) (got node.Records, err error) {
		list, _ := recordLists.Get().(*[usualRead]store.Record)
		defer recordLists.Put(list) // a raw answer keeps only the bytes
		into := store.Layout{Added: room.Added, Records: list[:], Buffer: func(size int) []byte {
			got.Buffer = mem.DefaultBufferPool().Get(room.Front + size)
			return (*got.Buffer)[room.Front:]
		}}
		got.GetResponse, err = s.service.getOne(ctx, nil, rights.Sub, req, math.MaxInt, into)
		return got, err
	})
}
