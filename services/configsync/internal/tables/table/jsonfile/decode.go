package jsonfile

import (
	"errors"
	"math"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const versionField = "dataVersion"

// entriesFieldName returns the name of the field that has the entries.
func entriesFieldName(kind entry.Kind) string {
	switch kind {
	case entry.Topics:
		return "topicConfigTable"
	case entry.Groups:
		return "subscriptionGroupTable"
	default:
		return "offsetTable"
	}
}

// isWireOnlyField reports whether RocketMQ 5 adds a field only to its answers, and never writes it to the file.
func isWireOnlyField(name string) bool {
	return name == "mappingDataVersion" || name == "topicQueueMappingDetailMap" || name == "topicQueueMappingInfoMap"
}

// pullOffsetsField has what RocketMQ 5.5 last sent to each consumer. Brokers record it anew, so it is left out where it
// is too large to keep.
const pullOffsetsField = "pullOffsetTable"

// Decode reads a table. Its deltas reach back to the version that it has here.
func Decode(kind entry.Kind, data []byte) (*table.Table, error) { return decode(kind, data, nil) }

// decode is Decode, and adds the offsets of LMQ groups to lmq unless that is nil.
func decode(kind entry.Kind, data []byte, lmq *table.Builder) (*table.Table, error) {
	d := decoder{kind: kind, reader: fastjson.NewReader(data), builder: table.NewBuilder(kind)}
	d.versionForm = table.FormNoVersion
	d.lmqOffsets = lmq
	// The version may stand after the entries, and each entry has its counter.
	if err := d.findVersion(data); err != nil {
		return nil, err
	}
	seen := false
	err := d.reader.Object(func(key []byte) error {
		switch name := string(key); {
		case name == versionField:
			_, err := d.reader.Raw()
			return err
		case name == entriesFieldName(kind):
			if seen {
				return d.reader.Syntax("two tables")
			}
			seen = true
			return d.readEntries()
		case name == lmqOffsetsField && lmq != nil:
			return d.readLMQOffsets()
		case name == rocketmq.FieldOffsetsCopy && lmq != nil:
			return d.reader.Skip()
		default:
			return d.readUnknownField(name)
		}
	})
	if err == nil {
		err = d.reader.End()
	}
	if err == nil && !seen {
		err = d.reader.Shape("no %s", entriesFieldName(kind))
	}
	if err != nil {
		return nil, err
	}
	return d.builder.Table(d.version, d.versionForm, d.unknownFields), nil
}

type decoder struct {
	kind              entry.Kind
	reader            *fastjson.Reader
	builder           *table.Builder
	lmqOffsets        *table.Builder
	version           entry.Version
	versionForm       table.VersionForm
	unknownFields     []entry.RawJSONField
	unknownFieldsSize int // the size of the unknown fields, in bytes
}

func (d *decoder) readUnknownField(name string) error {
	raw, err := d.reader.Raw()
	if err != nil || d.kind == entry.Topics && isWireOnlyField(name) ||
		name == pullOffsetsField && len(raw) > table.MaxEntryBytes/2 {
		return err
	}
	if name != table.GroupTopicMapField {
		d.unknownFieldsSize += len(name) + len(raw)
	}
	if d.unknownFieldsSize > table.MaxEntryBytes {
		return d.reader.Shape("more than %d bytes of fields that are not known", table.MaxEntryBytes)
	}
	d.unknownFields = entry.SetRawField(d.unknownFields, entry.RawJSONField{Name: name, Raw: raw})
	return nil
}

// errVersionFound ends the search for the version.
var errVersionFound = errors.New("found")

// findVersion reads the version alone.
func (d *decoder) findVersion(data []byte) error {
	r := fastjson.NewReader(data)
	err := r.Object(func(key []byte) error {
		if string(key) != versionField {
			return r.Skip()
		}
		if r.Null() {
			return nil
		}
		d.versionForm = table.FormNoState
		err := r.Object(func(key []byte) error {
			into := map[string]*int64{
				"counter": &d.version.Counter, "timestamp": &d.version.Timestamp, "timestatmp": &d.version.Timestamp,
				"stateVersion": &d.version.Epoch,
			}[string(key)]
			if into == nil {
				return r.Skip()
			}
			if string(key) == "stateVersion" {
				d.versionForm = table.FormFull
			}
			n, err := r.Int(0, math.MaxInt64)
			*into = n
			return err
		})
		if err == nil {
			err = errVersionFound
		}
		return err
	})
	if errors.Is(err, errVersionFound) {
		return nil
	}
	return err
}

func (d *decoder) readEntries() error {
	r := d.reader
	return r.Object(func(key []byte) error {
		e := table.Entry{Key: string(key), Revision: d.version.Counter}
		var err error
		e.Value, err = d.readValue(e.Key)
		if err != nil {
			return addKeyToError(e.Key, err)
		}
		return addKeyToError(e.Key, d.builder.Add(e))
	})
}

func (d *decoder) readValue(key string) (entry.Value, error) {
	switch d.kind {
	case entry.Topics:
		return entry.ReadTopicJSON(d.reader, key)
	case entry.Groups:
		return entry.ReadGroupJSON(d.reader, key)
	case entry.ConsumerOffsets:
		return entry.ReadOffsetsJSON(d.reader)
	default:
		offset, err := d.reader.Int(entry.NoOffset, math.MaxInt64)
		return &entry.DelayOffset{Offset: offset}, err
	}
}
