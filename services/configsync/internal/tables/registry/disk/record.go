package disk

import (
	"encoding/binary"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/chunk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// appendDelta appends the payload of a record of changes: chunks, each after its length.
func appendDelta(b []byte, d *table.Delta) []byte {
	for c := range chunk.Split(d) {
		b = binary.BigEndian.AppendUint32(b, uint32(len(c)))
		b = append(b, c...)
	}
	return b
}

func parseDelta(kind entry.Kind, payload []byte) (*table.Delta, error) {
	a := chunk.NewDeltaAssembler(kind)
	for len(payload) > 0 {
		if len(payload) < 4 || int64(binary.BigEndian.Uint32(payload)) > int64(len(payload)-4) {
			return nil, chunk.ErrChunk.WithMsg("a record that ends in the middle of a chunk")
		}
		n := 4 + int(binary.BigEndian.Uint32(payload))
		if err := a.Add(payload[4:n]); err != nil {
			return nil, err
		}
		payload = payload[n:]
	}
	return a.Delta()
}

// segmentBase identifies the table that a segment begins with, and has the reset epochs, which a JSON file cannot hold.
type segmentBase struct {
	version         entry.Version
	tableHash       uint64
	resetEpochDelta *table.Delta // the entries that have a reset epoch
}

func appendSegmentBase(b []byte, t *table.Table) []byte {
	d := &table.Delta{Kind: t.Kind(), To: t.Version(), TableHash: t.ContentHash(), UnknownFieldsUnchanged: true}
	if t.MaxResetEpoch() > 0 {
		for e := range t.Ascend("") {
			if hasResetEpoch(e.Value) {
				d.Entries = append(d.Entries, e)
			}
		}
	}
	return appendDelta(b, d)
}

func parseSegmentBase(kind entry.Kind, payload []byte) (segmentBase, error) {
	d, err := parseDelta(kind, payload)
	if err != nil {
		return segmentBase{}, err
	}
	return segmentBase{version: d.To, tableHash: d.TableHash, resetEpochDelta: d}, nil
}

func hasResetEpoch(v entry.Value) bool {
	switch v := v.(type) {
	case *entry.Offsets:
		return v.MaxResetEpoch() > 0
	case *entry.DelayOffset:
		return v.ResetEpoch > 0
	}
	return false
}
