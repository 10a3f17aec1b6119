package entry

import (
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

// SetRawField returns fields, which are in the order of their names, with f in its place.
func SetRawField(fields []RawJSONField, f RawJSONField) []RawJSONField {
	i, found := slices.BinarySearchFunc(fields, f.Name, func(a RawJSONField, name string) int { return strings.Compare(a.Name, name) })
	if found {
		fields[i] = f
		return fields
	}
	return slices.Insert(fields, i, f)
}

// GetRawField returns the value of a field, or nothing.
func GetRawField(fields []RawJSONField, name string) string {
	for _, f := range fields {
		if f.Name == name {
			return f.Raw
		}
	}
	return ""
}

// addFieldToError puts the name of a field on an error.
func addFieldToError(name string, err error) error {
	if e := errdefs.As(err); e != nil && e.Field == "" {
		return e.WithField(name)
	}
	return err
}

// maxAttributeBytes bounds the bytes of all attributes of a config, and of all its unknown fields.
const maxAttributeBytes = 64 << 10

func validateAttributes(m map[string]string) error {
	total := 0
	for k, v := range m {
		if k == "" || !utf8.ValidString(k) || !utf8.ValidString(v) {
			return ErrField.WithField("attributes").WithMsg("attribute %.80q", k).WithRemedy("use UTF-8, and a name that is not empty")
		}
		total += len(k) + len(v)
	}
	if total > maxAttributeBytes {
		return ErrField.WithField("attributes").WithMsg("%d bytes", total).WithRemedy("use at most %d", maxAttributeBytes)
	}
	return nil
}

// validateUnknownFields checks that unknown fields are well-formed, and that none has the name of a known property.
func validateUnknownFields[T any](fields []RawJSONField, props []jsonProperty[T]) error {
	total := 0
	for i, f := range fields {
		bad := ErrField.WithField("unknown").With("name", f.Name)
		switch {
		case f.Name == "" || !utf8.ValidString(f.Name) || isKnownField(props, f.Name):
			return bad.WithMsg("the name of a field that is not known").WithRemedy("use UTF-8, and none of the names of known fields")
		case i > 0 && fields[i-1].Name >= f.Name:
			return bad.WithMsg("the fields are not in the order of their names").WithRemedy("give each once, in order")
		case !fastjson.Compact(f.Raw):
			return bad.WithMsg("the value is not compact JSON").WithRemedy("leave out the blanks")
		}
		total += len(f.Name) + len(f.Raw)
	}
	if total > maxAttributeBytes {
		return ErrField.WithField("unknown").WithMsg("%d bytes", total).WithRemedy("use at most %d", maxAttributeBytes)
	}
	return nil
}

func isKnownField[T any](props []jsonProperty[T], name string) bool {
	return slices.ContainsFunc(props, func(p jsonProperty[T]) bool { return p.name == name })
}

// ReadInt32 reads an integer of 32 bits.
func ReadInt32(r *fastjson.Reader) (int32, error) {
	n, err := r.Int(math.MinInt32, math.MaxInt32)
	return int32(n), err
}

// ReadInt64 reads an integer of 64 bits.
func ReadInt64(r *fastjson.Reader) (int64, error) { return r.Int(math.MinInt64, math.MaxInt64) }

// scalarProp is a property of one number, truth value or text, whose default is def.
func scalarProp[T any, V comparable](name string, def V, at func(*T) *V,
	read func(*fastjson.Reader) (V, error), write func(*fastjson.Writer, V),
) jsonProperty[T] {
	return jsonProperty[T]{
		name: name,
		read: func(r *fastjson.Reader, v *T) (err error) {
			*at(v), err = read(r)
			return err
		},
		write:     func(w *fastjson.Writer, v *T) { write(w, *at(v)) },
		isDefault: func(v *T) bool { return *at(v) == def },
	}
}

func intProp[T any](name string, def int32, at func(*T) *int32) jsonProperty[T] {
	return scalarProp(name, def, at, ReadInt32, func(w *fastjson.Writer, n int32) { w.Int(int64(n)) })
}

func longProp[T any](name string, def int64, at func(*T) *int64) jsonProperty[T] {
	return scalarProp(name, def, at, ReadInt64, (*fastjson.Writer).Int)
}

func boolProp[T any](name string, def bool, at func(*T) *bool) jsonProperty[T] {
	return scalarProp(name, def, at, (*fastjson.Reader).Bool, (*fastjson.Writer).Bool)
}

func stringProp[T any](name string, at func(*T) *string) jsonProperty[T] {
	p := scalarProp(name, "", at, (*fastjson.Reader).String, (*fastjson.Writer).String)
	p.isDefault = func(*T) bool { return false } // a name has no default
	return p
}

func mapProp[T any](name string, at func(*T) *map[string]string) jsonProperty[T] {
	return jsonProperty[T]{
		name: name,
		read: func(r *fastjson.Reader, v *T) error {
			*at(v) = nil
			return r.Object(func(key []byte) error {
				k := string(key)
				s, err := r.String()
				if *at(v) == nil {
					*at(v) = map[string]string{}
				}
				(*at(v))[k] = s
				return err
			})
		},
		write: func(w *fastjson.Writer, v *T) {
			m := *at(v)
			w.Begin()
			if len(m) > 0 { // Most maps are empty, and even sorting an empty one allocates.
				for _, k := range slices.Sorted(maps.Keys(m)) {
					w.Key(k)
					w.String(m[k])
				}
			}
			w.End()
		},
		isDefault: func(v *T) bool { return len(*at(v)) == 0 },
	}
}
