package node

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

func FuzzDecodeInPlaceAgreesWithProtobuf(f *testing.F) {
	data, _ := proto.Marshal(&storagev1.GetResponse{
		Records: [][]byte{[]byte("one"), nil, []byte("three")}, NextQueueOffset: 3, EpochId: 9,
		Messages: []*storagev1.StoredMessage{{Offset: 1}},
	})
	for n := range len(data) + 1 {
		f.Add(data[:n], uint8(255))
		f.Add(data, uint8(n))
	}
	f.Fuzz(func(t *testing.T, data []byte, frameSize uint8) {
		var frames mem.BufferSlice
		for frame := range slices.Chunk(data, int(frameSize)+1) {
			frames = append(frames, mem.SliceBuffer(frame))
		}
		var got, want storagev1.GetResponse
		err, wantErr := decodeInPlace(frames, &got), proto.Unmarshal(data, &want)
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(&got, &want) {
			t.Errorf("got %v, %v; want %v, %v", &got, err, &want, wantErr)
		}
	})
}

func TestAReadAheadAllocatesNothingForEachRecord(t *testing.T) {
	data, _ := proto.Marshal(&storagev1.GetResponse{Records: newBacklog(smallReadMessages, small).records})
	var resp storagev1.GetResponse
	frames := mem.BufferSlice{mem.SliceBuffer(data)}
	if n := testing.AllocsPerRun(5, func() { _ = decodeInPlace(frames, &resp) }); n > 4 {
		t.Errorf("%v allocations for %d records", n, len(resp.GetRecords()))
	}
}

// spoiling is a pool that overwrites what it gets back, and counts that.
type spoiling struct {
	mem.NopBufferPool
	freed int
}

func (p *spoiling) Put(b *[]byte) { clear(*b); p.freed++ }

func TestAnswersOutliveTheBufferOfTheirReadAhead(t *testing.T) {
	testAnswersOutlive(t, defaultPullSize)
}

func TestAnswersOutliveTheBufferOfTheirWideRead(t *testing.T) { testAnswersOutlive(t, 600) }

func testAnswersOutlive(t *testing.T, pullSize int32) {
	synctest.Test(t, func(t *testing.T) {
		b, by, pool := newBacklog(32+2*smallReadMessages, small), new(coordinator.Serving), new(spoiling)
		overGRPC := func(req *storagev1.GetRequest, opts ...grpc.CallOption) (ReadResult, error) {
			got, err := b.get(req)
			if len(opts) == 0 {
				return got, err
			}
			data, _ := proto.Marshal(got.GetResponse)
			frames, resp := mem.BufferSlice{mem.NewBuffer(&data, pool)}, new(storagev1.GetResponse)
			defer frames.Free()
			return ReadResult{GetResponse: resp}, opts[0].(grpc.ForceCodecV2CallOption).CodecV2.Unmarshal(frames, resp)
		}
		var all [][]byte
		for len(all) < len(b.records) {
			req := pullAt(int64(len(all)))
			req.MaxMessages = pullSize
			got, err := b.read(t.Context(), by, req, Padding{Front: 100, PerRecord: 50}, overGRPC)
			if err != nil {
				t.Fatal(err)
			}
			if got.Buffer != nil && &(*got.Buffer)[100] != &got.GetRecords()[0][0] {
				t.Fatal("the first record does not lie behind the room in front")
			}
			all = append(all, got.GetRecords()...)
		}
		for i, raw := range all {
			if !bytes.Equal(raw, b.records[i]) {
				t.Fatalf("record %d has changed", i)
			}
		}
		if pool.freed != 2 {
			t.Errorf("%d of 2 buffers were given back", pool.freed)
		}
	})
}
