package node

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// recordsField is the number of GetResponse.records.
const recordsField = 7

// wireReply is the codec of one read ahead. It leaves the records in the pooled buffer in which they have arrived. An
// allocation for each record would be a fifth of what a backlog costs the proxy.
type wireReply struct {
	encoding.CodecV2
	buffer mem.Buffer
}

func newWireReply() *wireReply { return &wireReply{CodecV2: encoding.GetCodecV2(protocodec.Name)} }

// Unmarshal implements encoding.CodecV2.
func (w *wireReply) Unmarshal(data mem.BufferSlice, v any) error {
	resp, ok := v.(*storagev1.GetResponse)
	if !ok {
		return w.CodecV2.Unmarshal(data, v)
	}
	w.buffer = data.MaterializeToBuffer(mem.DefaultBufferPool())
	return decodeInPlace(w.buffer.ReadOnlyData(), resp)
}

// free ends the life of the records.
func (w *wireReply) free() {
	if w.buffer != nil {
		w.buffer.Free()
		w.buffer = nil
	}
}

// decodeInPlace is proto.Unmarshal, but the records point into data.
func decodeInPlace(data []byte, resp *storagev1.GetResponse) error {
	var others []byte
	records := make([][]byte, 0, aheadMessages)
	for len(data) > 0 {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			return fmt.Errorf("decode the reply of a read: %w", protowire.ParseError(size))
		}
		if number == recordsField && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(data)
			raw, _ := protowire.ConsumeBytes(data[tag:])
			records = append(records, raw)
		} else {
			others = append(others, data[:size]...)
		}
		data = data[size:]
	}
	err := proto.Unmarshal(others, resp)
	resp.Records = records
	return err
}

// inOneBuffer moves the records of a response into a pooled buffer that leaves them their room.
func inOneBuffer(resp *storagev1.GetResponse, room Room) Records {
	gap, size := room.Added+1, room.Front // the last property may lack its separator
	for _, raw := range resp.GetRecords() {
		size += len(raw) + gap
	}
	buffer, at := mem.DefaultBufferPool().Get(size), room.Front
	for i, raw := range resp.GetRecords() {
		end := at + copy((*buffer)[at:], raw)
		resp.Records[i], at = (*buffer)[at:end:end], end+gap
	}
	return Records{resp, buffer}
}
