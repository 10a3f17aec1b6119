package packedbatch

import (
	"testing"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

func sample(ids ...uint64) (ms []*storagev1.Message) {
	for i, id := range ids {
		ms = append(ms, &storagev1.Message{
			Topic: "T", QueueId: new(int32(3)), Routed: new(true), BornHost: "10.0.0.1:7", ReconsumeTimes: 2, PutId: &id,
			Body: make([]byte, 1+i), Flag: int32(-i), SysFlag: int32(i), BornTimestamp: int64(1000 - i),
			Properties: map[string]string{string(rune('ä' + i)): "value"},
		})
	}
	return ms
}

func TestPackingKeepsAllOfEachMessage(t *testing.T) {
	for _, ids := range [][]uint64{{0, 0, 0}, {7, 8, 9}, {7, 0, 3}} {
		ms, want, n := sample(ids...), sample(ids...), 0
		ms[1].Tag, ms[1].Keys = "a", []string{"k", "l"}
		want[1].Properties["TAGS"], want[1].Properties["KEYS"] = "a", "k l"
		p, err := Pack(ms)
		if err != nil {
			t.Fatal(err)
		}
		err = Each(p, func(i int, m *storagev1.Message) error {
			if n++; !proto.Equal(m, want[i]) {
				t.Errorf("message %d is %v, want %v", i, m, want[i])
			}
			return nil
		})
		if err != nil || n != len(ms) {
			t.Errorf("%d messages, %v", n, err)
		}
	}
}

func TestWhatCannotBePackedIsRefused(t *testing.T) {
	for field, spoil := range map[string]func(*storagev1.Message){
		"messages":            func(m *storagev1.Message) { m.QueueId = nil },
		"messages.properties": func(m *storagev1.Message) { m.Properties["a"] = "b\x02c\x01d" },
		"messages.tag":        func(m *storagev1.Message) { m.Tag, m.Properties["TAGS"] = "a", "b" },
		"messages.keys":       func(m *storagev1.Message) { m.Keys = []string{"a b"} },
	} {
		ms := sample(1, 2)
		spoil(ms[1])
		if _, err := Pack(ms); errdefs.As(err) == nil || errdefs.As(err).Field != field {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func TestAMessageTakesNoMoreThanInAClassicBatch(t *testing.T) {
	ms := make([]*storagev1.Message, 1000)
	for i := range ms {
		ms[i] = &storagev1.Message{Topic: "T", Body: []byte("x"), Flag: -1 << 31, SysFlag: 0x703, BornTimestamp: 1 << 41}
	}
	p, err := Pack(ms)
	if size := proto.Size(p); err != nil || record.MaxBatch(size<<10) > len(ms)<<10 {
		t.Errorf("%d bytes, %v", size, err)
	}
}

func FuzzEach(f *testing.F) {
	for _, spoil := range []func(*storagev1.PackedMessages){
		func(*storagev1.PackedMessages) {},
		func(p *storagev1.PackedMessages) { p.Common = nil },
		func(p *storagev1.PackedMessages) { p.Flags = nil },
		func(p *storagev1.PackedMessages) { p.PutIds = []uint64{1} },
		func(p *storagev1.PackedMessages) { p.BodySizes[0] = 1<<32 - 1 },
		func(p *storagev1.PackedMessages) { p.Data[1] = 0xFF },
	} {
		p, _ := Pack(sample(1, 2))
		spoil(p)
		data, _ := proto.Marshal(p)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var p storagev1.PackedMessages
		if proto.Unmarshal(data, &p) != nil {
			return
		}
		err := Each(&p, func(_ int, m *storagev1.Message) error {
			_, err := proto.Marshal(m)
			return err
		})
		if err != nil && errdefs.ClassOf(err) != errdefs.InvalidArgument {
			t.Error(err)
		}
	})
}
