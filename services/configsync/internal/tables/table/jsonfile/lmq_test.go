package jsonfile

import (
	"testing"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// FuzzLightFile: what is read from a broker with enableLmq is written for it so that the same offsets are read again.
func FuzzLightFile(f *testing.F) {
	f.Add([]byte(`{"lmqOffsetTable":{"%LMQ%a@%LMQ%g":7,"t@%LMQ%g":1},"offsetTable":{"t@g":{0:1},"t@%LMQ%g":{1:2}}}`))
	f.Add([]byte(`{"lmqOffsetTable":null,"offsetTable":{}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		first, err := DecodeWithLMQOffsets(entry.ConsumerOffsets, data)
		if err != nil {
			return
		}
		again, err := DecodeWithLMQOffsets(entry.ConsumerOffsets, AppendLMQFile(nil, first))
		if err != nil {
			t.Fatal(err)
		}
		for e := range first.Ascend("") {
			topic, group, _ := entry.SplitOffsetKey(e.Key)
			for q := range first.Offsets(topic, group).All() {
				if got, _ := again.Offset(topic, group, q.Queue); q.Offset >= 0 && got != q {
					t.Errorf("%s: %+v has become %+v", e.Key, q, got)
				}
			}
		}
	})
}
