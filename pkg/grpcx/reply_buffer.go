package grpcx

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
)

// pooledFrom is the size from which a reply's buffer is worth pooling, bytes.
const pooledFrom = 8 << 10

// pooledReply takes the place of a reply on its way to the codec, which then gives the buffers back.
type pooledReply struct {
	reply   any
	buffers []*[]byte
}

type pooledReplyKey struct{}

// ReplyBuffer returns size bytes for the reply of a method in ServerOptions.LargeReplies. They are used again when the
// reply has been encoded, so nothing else may keep them. Only the handler's goroutine may call it.
func ReplyBuffer(ctx context.Context, size int) []byte {
	p, _ := ctx.Value(pooledReplyKey{}).(*pooledReply)
	if size < pooledFrom || p == nil {
		return make([]byte, size)
	}
	b := mem.DefaultBufferPool().Get(size)
	p.buffers = append(p.buffers, b)
	return *b
}

// poolReplies returns desc with handlers that may call ReplyBuffer, for the methods with these full names.
func poolReplies(desc *grpc.ServiceDesc, names []string) *grpc.ServiceDesc {
	pooled := *desc
	pooled.Methods = slices.Clone(desc.Methods)
	for i, method := range desc.Methods {
		if !slices.Contains(names, "/"+desc.ServiceName+"/"+method.MethodName) {
			continue
		}
		pooled.Methods[i].Handler = func(
			srv any, ctx context.Context, read func(any) error, outer grpc.UnaryServerInterceptor,
		) (any, error) {
			p := new(pooledReply)
			reply, err := method.Handler(srv, context.WithValue(ctx, pooledReplyKey{}, p), read, outer)
			if err != nil || len(p.buffers) == 0 {
				return reply, err
			}
			p.reply = reply
			return p, nil
		}
	}
	return &pooled
}

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	p, ok := v.(*pooledReply)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	data, err := c.CodecV2.Marshal(p.reply)
	for _, b := range p.buffers {
		mem.DefaultBufferPool().Put(b)
	}
	return data, err
}
