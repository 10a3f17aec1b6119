package entry

import (
	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

// Value is the value of an entry: *TopicConfig, *GroupConfig, *Offsets or *DelayOffset.
type Value interface {
	// Kind says in which table the value belongs.
	Kind() Kind
	// Equal reports whether the other one is of the same kind and means the same.
	Equal(Value) bool
	// AppendJSON appends the value as RocketMQ writes it, in the compact form.
	AppendJSON([]byte) []byte
	// appendPacked appends a form that is the same for all values that are equal, and for no others.
	appendPacked([]byte) []byte
}

// RawJSONField is an unknown JSON field.
type RawJSONField struct {
	Name string
	Raw  string // its value, compact
}

// Hash returns a number that depends on the key and the meaning of the value and on nothing else: it is the same on
// every node. scratch is used as a buffer and returned for the next call.
func Hash(key string, v Value, scratch []byte) (uint64, []byte) {
	scratch = AppendPacked(scratch[:0], key, v)
	return HashPacked(scratch), scratch
}

// HashRawFields is Hash for the fields of a table.
func HashRawFields(fields []RawJSONField) uint64 {
	if len(fields) == 0 {
		return 0
	}
	return HashPacked(AppendUnknownFields(nil, fields))
}

// jsonProperty describes one JSON field of a config T.
type jsonProperty[T any] struct {
	name string
	// read parses the field's value into v.
	read func(r *fastjson.Reader, v *T) error
	// write writes the field's value. It is not called for a field that the JSON lacked and that still has its default.
	write     func(w *fastjson.Writer, v *T)
	isDefault func(v *T) bool
}

// readConfig reads a config. missing gets a bit for each property that the text lacks.
func readConfig[T any](
	r *fastjson.Reader, props []jsonProperty[T], v *T, missing *uint32, unknown *[]RawJSONField,
) error {
	*missing = 1<<len(props) - 1
	return r.Object(func(key []byte) error {
		for i := range props {
			if string(key) != props[i].name {
				continue
			}
			if r.Null() {
				return nil
			}
			*missing &^= 1 << i
			return addFieldToError(props[i].name, props[i].read(r, v))
		}
		name := string(key)
		raw, err := r.Raw()
		if err == nil {
			*unknown = SetRawField(*unknown, RawJSONField{Name: name, Raw: raw})
		}
		return err
	})
}

// writeConfig writes a config, the fields in the order of their names.
func writeConfig[T any](w *fastjson.Writer, props []jsonProperty[T], v *T, missing uint32, unknown []RawJSONField) {
	w.Begin()
	for i := range props {
		for len(unknown) > 0 && unknown[0].Name < props[i].name {
			w.Key(unknown[0].Name)
			w.Raw(unknown[0].Raw)
			unknown = unknown[1:]
		}
		if missing&(1<<i) != 0 && props[i].isDefault(v) {
			continue
		}
		w.Key(props[i].name)
		props[i].write(w, v)
	}
	for _, f := range unknown {
		w.Key(f.Name)
		w.Raw(f.Raw)
	}
	w.End()
}

// HashPacked is the hash of bytes as AppendPacked makes them: XXH64 with seed 0.
func HashPacked(b []byte) uint64 { return xxhash.Sum64(b) }
