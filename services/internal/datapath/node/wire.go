package node

import (
	"encoding/binary"
	"slices"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// recordsField is the number of GetResponse.records.
const recordsField = 7

// smallestRecord is the size of a record without a body, a topic or properties.
const smallestRecord = 91

// zeroCopyCodec is the codec of one read of many records. It leaves the records in the pooled buffers in which they
// have arrived. An allocation for each record would be a fifth of what a backlog costs the proxy.
type zeroCopyCodec struct {
	encoding.CodecV2
	frames mem.BufferSlice
}

func newZeroCopyCodec() *zeroCopyCodec {
	return &zeroCopyCodec{CodecV2: encoding.GetCodecV2(protocodec.Name)}
}

// Unmarshal implements encoding.CodecV2.
func (w *zeroCopyCodec) Unmarshal(data mem.BufferSlice, v any) error {
	resp, ok := v.(*storagev1.GetResponse)
	if !ok {
		return w.CodecV2.Unmarshal(data, v)
	}
	data.Ref()
	w.frames = slices.Clone(data)
	return decodeInPlace(w.frames, resp)
}

// free returns the buffers to their pool. The records must not be used afterwards.
func (w *zeroCopyCodec) free() {
	w.frames.Free()
	w.frames = nil
}

// decodeInPlace is proto.Unmarshal, but each record that lies within one frame points into it.
func decodeInPlace(frames mem.BufferSlice, resp *storagev1.GetResponse) error {
	var others []byte
	records := make([][]byte, 0, min(largeReadMessages, frames.Len()/smallestRecord))
	for in := (fieldReader{laterFrames: frames, unreadBytes: frames.Len()}); in.unreadBytes > 0; {
		field := in.take(in.nextFieldSize())
		number, kind, tag := protowire.ConsumeTag(field)
		if number == recordsField && kind == protowire.BytesType {
			if raw, size := protowire.ConsumeBytes(field[tag:]); size > 0 {
				records = append(records, raw)
				continue
			}
		}
		others = append(others, field...)
	}
	err := proto.Unmarshal(others, resp)
	resp.Records = append(records, resp.GetRecords()...) //nolint:gocritic // the other records come last
	return err
}

// fieldReader reads the fields of a message that is divided into frames.
type fieldReader struct {
	frame       []byte // what is left of the present frame
	laterFrames mem.BufferSlice
	unreadBytes int // It counts the unread bytes of all frames.
}

// nextFieldSize returns the size of the next field. At an unusual or broken field, it returns all that is left.
func (r *fieldReader) nextFieldSize() int {
	var start [2 * binary.MaxVarintLen64]byte
	head, ahead := start[:min(len(start), r.unreadBytes)], *r
	ahead.copyTo(head)
	if _, kind, tag := protowire.ConsumeTag(head); kind == protowire.BytesType {
		if length, n := protowire.ConsumeVarint(head[tag:]); n > 0 && length <= uint64(r.unreadBytes-tag-n) {
			return tag + n + int(length)
		}
	} else if _, _, size := protowire.ConsumeField(head); size > 0 {
		return size
	}
	return r.unreadBytes
}

// take returns the next n bytes, which it copies only if they do not lie in the present frame.
func (r *fieldReader) take(n int) (taken []byte) {
	if n > len(r.frame) {
		taken = make([]byte, n)
		r.copyTo(taken)
		return taken
	}
	taken, r.frame, r.unreadBytes = r.frame[:n], r.frame[n:], r.unreadBytes-n
	return taken
}

func (r *fieldReader) copyTo(to []byte) {
	r.unreadBytes -= len(to)
	for len(to) > 0 {
		if len(r.frame) == 0 {
			r.frame, r.laterFrames = r.laterFrames[0].ReadOnlyData(), r.laterFrames[1:]
		}
		n := copy(to, r.frame)
		to, r.frame = to[n:], r.frame[n:]
	}
}

// copyToOneBuffer moves the records of a response into a pooled buffer, each to the place at which it is patched.
func copyToOneBuffer(resp *storagev1.GetResponse, room Padding) ReadResult {
	got, size := ReadResult{GetResponse: resp}, 0
	for _, raw := range resp.GetRecords() {
		size += len(raw) + room.PerRecord + 1 // the last property may lack its separator
	}
	var v record.View
	free := got.Allocate(room, size)
	for i, raw := range resp.GetRecords() {
		n := copy(free, raw)
		resp.Records[i] = free[:n:n]
		if record.Decode(raw, &v) == nil { // Otherwise the caller meets the error when it decodes the record.
			n = max(n, record.PatchedSize(&v, room.PerRecord))
		}
		free = free[n:]
	}
	return got
}
