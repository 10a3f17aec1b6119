package jsonfile

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// addKeyToError says under which key an error was found.
func addKeyToError(key string, err error) error {
	if e := errdefs.As(err); e != nil {
		return e.With("key", key[:min(len(key), 200)])
	}
	return err
}

// AppendFile appends the table as RocketMQ's file has it.
func AppendFile(b []byte, t *table.Table) []byte { return appendTable(b, t, true, t.VersionForm()) }

// AppendRemotingBody appends the table as RocketMQ's remoting answers have it. The version is always there: a slave of
// version 5 wants one.
func AppendRemotingBody(b []byte, t *table.Table) []byte {
	return appendTable(b, t, false, min(t.VersionForm(), table.FormNoState))
}

func appendTable(b []byte, t *table.Table, pretty bool, form table.VersionForm) []byte {
	w := fastjson.NewWriter(b, pretty)
	w.Begin()
	fields := append([]entry.RawJSONField{}, t.UnknownFields()...)
	fields = entry.SetRawField(fields, entry.RawJSONField{Name: entriesFieldName(t.Kind())})
	if t.GroupTopicMap() != "" {
		fields = entry.SetRawField(fields, entry.RawJSONField{Name: table.GroupTopicMapField, Raw: t.GroupTopicMap()})
	}
	if form != table.FormNoVersion {
		fields = entry.SetRawField(fields, entry.RawJSONField{Name: versionField})
	}
	for _, f := range fields {
		w.Key(f.Name)
		switch f.Name {
		case versionField:
			writeVersion(w, t.Version(), form)
		case entriesFieldName(t.Kind()):
			writeEntries(w, t)
		default:
			w.Raw(f.Raw)
		}
	}
	w.End()
	return w.Bytes()
}

func writeVersion(w *fastjson.Writer, v entry.Version, form table.VersionForm) {
	w.Begin()
	w.Key("counter")
	w.Int(v.Counter)
	if form == table.FormFull {
		w.Key("stateVersion")
		w.Int(v.Epoch)
	}
	w.Key("timestamp")
	w.Int(v.Timestamp)
	w.End()
}

func writeEntries(w *fastjson.Writer, t *table.Table) {
	w.Begin()
	if t.Kind() == entry.DelayOffsets {
		writeDelayOffsets(w, t)
		w.End()
		return
	}
	for e := range t.Ascend("") {
		switch v := e.Value.(type) {
		case *entry.TopicConfig:
			w.Key(e.Key)
			v.WriteJSON(w)
		case *entry.GroupConfig:
			w.Key(e.Key)
			v.WriteJSON(w)
		case *entry.Offsets:
			if v.AppearsInJSON() {
				w.Key(e.Key)
				v.WriteJSON(w)
			}
		}
	}
	w.End()
}

// writeDelayOffsets writes the levels in the order of their numbers.
func writeDelayOffsets(w *fastjson.Writer, t *table.Table) {
	levels := make([]int32, 0, t.Len())
	for e := range t.Ascend("") {
		level, _ := entry.ParseDelayKey(e.Key)
		levels = append(levels, level)
	}
	slices.Sort(levels)
	for _, level := range levels {
		d, _ := t.DelayOffset(level)
		if (entry.QueueOffset{ResetEpoch: d.ResetEpoch, Offset: d.Offset}).AppearsInJSON() {
			w.IntKey(int64(level))
			w.Int(d.Offset)
		}
	}
}
