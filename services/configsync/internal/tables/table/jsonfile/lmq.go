package jsonfile

import (
	"math"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// lmqOffsetsField is where a broker with enableLmq keeps the offsets of groups whose names begin with %LMQ%: one number
// for each topic@group, as a light queue is the only queue of its topic.
const lmqOffsetsField = "lmqOffsetTable"

// DecodeWithLMQOffsets reads a table that a broker has written or sent. The offsets of its light groups become ordinary
// ones of queue 0. Decode leaves them an unknown field, as the journals of earlier releases expect of their files.
func DecodeWithLMQOffsets(kind entry.Kind, data []byte) (*table.Table, error) {
	if kind != entry.ConsumerOffsets {
		return Decode(kind, data)
	}
	lmq := table.NewBuilder(kind)
	t, err := decode(kind, data, lmq)
	if err != nil {
		return nil, err
	}
	return t.WithOffsetsJoined(lmq.Table(entry.Version{}, table.FormFull, nil)), nil
}

func (d *decoder) readLMQOffsets() error {
	if d.reader.Null() {
		return nil
	}
	return d.reader.Object(func(key []byte) error {
		e := table.Entry{Key: string(key), Revision: d.version.Counter}
		offset, err := d.reader.Int(math.MinInt64, math.MaxInt64)
		if err == nil && offset >= 0 {
			e.Value = entry.NewOffsets(entry.QueueOffset{Offset: offset})
			err = d.lmqOffsets.Add(e)
		}
		return addKeyToError(e.Key, err)
	})
}

// AppendLMQFile appends consumer offsets as the file of a broker with enableLmq has them, marked as a copy.
func AppendLMQFile(b []byte, t *table.Table) []byte {
	w := fastjson.NewWriter(b, true)
	w.Begin()
	w.Key(versionField)
	writeVersion(w, t.Version(), table.FormFull)
	w.Key(lmqOffsetsField)
	w.Begin()
	for e := range t.Ascend("") {
		if offset, _ := lmqOffset(e); offset >= 0 {
			w.Key(e.Key)
			w.Int(offset)
		}
	}
	w.End()
	w.Key(entriesFieldName(t.Kind()))
	w.Begin()
	for e := range t.Ascend("") {
		if offsets, ok := e.Value.(*entry.Offsets); ok && offsets.AppearsInJSON() {
			if _, only := lmqOffset(e); !only {
				w.Key(e.Key)
				offsets.WriteJSON(w)
			}
		}
	}
	w.End()
	w.Key(rocketmq.FieldOffsetsCopy)
	w.Bool(true)
	w.End()
	return w.Bytes()
}

// lmqOffset returns the offset of a light group in queue 0, or NoOffset, and whether the entry has no other.
func lmqOffset(e table.Entry) (offset int64, only bool) {
	offsets, _ := e.Value.(*entry.Offsets)
	q, ok := offsets.Get(0)
	if !ok || !strings.Contains(e.Key, entry.LMQGroupInKey) {
		return entry.NoOffset, false
	}
	return q.Offset, offsets.Len() == 1
}
