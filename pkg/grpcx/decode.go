package grpcx

import (
	"context"
	"slices"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// An empty element of a list or a map has two bytes in a request, and takes a hundred when it is decoded. This file
// counts that memory before a request is decoded, and so before its caller's rights are known.

// All in bytes.
const (
	scannedFrom = 16 << 10 // smaller requests are decoded at once
	freeGrowth  = 1 << 20  // is not counted, so that ordinary requests never wait
	// The room for the growth of all requests is a messageShare of the memory limit, within these bounds.
	leastRoom, mostRoom = 16 << 20, 256 << 20
	// Estimates of what a decoded value takes beside its text.
	messageCost, fieldCost, textCost, numberCost = 64, 16, 48, 8
)

// usualGrowth times its size is not held against a request: one that needs more than the room then takes all of it.
const usualGrowth = 8

var errTooManyElements = errdefs.New(errdefs.ResourceExhausted, ReasonMessageTooLarge,
	"the request has more elements than the server has memory for").
	WithRemedy("send less at a time, or give the server more memory")

// undecoded takes the place of a request on its way to the codec.
type undecoded struct {
	request any
	large   mem.Buffer // nil: request is decoded
}

// codec is gRPC's, but leaves a large request to the decoder: a codec cannot wait, or choose the status of a refusal.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(protocodec.Name)} }

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	u, ok := v.(*undecoded)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	if _, known := u.request.(proto.Message); !known || data.Len() < scannedFrom {
		return c.CodecV2.Unmarshal(data, u.request)
	}
	u.large = data.MaterializeToBuffer(mem.DefaultBufferPool())
	return nil
}

// decoder bounds what the requests of a server grow by when they are decoded.
type decoder struct {
	free *semaphore.Weighted
	room int64
}

func newDecoder(limit int64) *decoder {
	room := min(max(limit/messageShare, leastRoom), mostRoom)
	return &decoder{semaphore.NewWeighted(room), room}
}

// receive reads a request, and returns the bytes that the caller releases when it is done with that. Its errors are for
// the client.
func (d *decoder) receive(ctx context.Context, read func(any) error, request any) (held int64, _ error) {
	u := &undecoded{request: request}
	if err := read(u); err != nil || u.large == nil {
		return 0, err
	}
	defer u.large.Free()
	m, data := request.(proto.Message), u.large.ReadOnlyData() //nolint:errcheck // the codec has checked it
	switch n := growth(data, m.ProtoReflect().Descriptor()); {
	case n > max(d.room, usualGrowth*int64(len(data))):
		return 0, ToStatus(errTooManyElements)
	case n > freeGrowth:
		held = min(n, d.room)
		if err := acquire(ctx, d.free, held); err != nil {
			return 0, err
		}
	}
	if err := proto.Unmarshal(data, m); err != nil {
		d.release(held)
		return 0, status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return held, nil
}

func (d *decoder) release(held int64) {
	if held > 0 {
		d.free.Release(held)
	}
}

// bound returns desc with unary methods that receive by d. Streams do that in trackedStream.
func (d *decoder) bound(desc *grpc.ServiceDesc) *grpc.ServiceDesc {
	bounded := *desc
	bounded.Methods = slices.Clone(desc.Methods)
	for i, method := range desc.Methods {
		bounded.Methods[i].Handler = func(
			srv any, ctx context.Context, read func(any) error, outer grpc.UnaryServerInterceptor,
		) (any, error) {
			var held int64
			defer func() { d.release(held) }()
			return method.Handler(srv, ctx, func(request any) (err error) {
				held, err = d.receive(ctx, read, request)
				return err
			}, outer)
		}
	}
	return &bounded
}

// growth estimates the bytes that a decoded message takes beyond its encoding. It stops where decoding would fail.
func growth(data []byte, of protoreflect.MessageDescriptor) int64 {
	fields := of.Fields()
	sum := int64(messageCost + fieldCost*fields.Len())
	for len(data) > 0 {
		number, kind, tag := protowire.ConsumeTag(data)
		if tag < 0 {
			break
		}
		size := protowire.ConsumeFieldValue(number, kind, data[tag:])
		if size < 0 {
			break
		}
		if kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(data[tag:])
			sum += fieldGrowth(value, fields.ByNumber(number))
		} else {
			sum += numberCost
		}
		data = data[tag+size:]
	}
	return sum
}

func fieldGrowth(value []byte, f protoreflect.FieldDescriptor) int64 {
	switch {
	case f == nil: // an unknown field is kept as it is
		return 0
	case f.Message() != nil: // the entry of a map too
		return growth(value, f.Message())
	case !f.IsList():
		return 0
	case f.Kind() == protoreflect.StringKind, f.Kind() == protoreflect.BytesKind:
		return textCost
	}
	return numberCost * int64(len(value)) // packed numbers
}
