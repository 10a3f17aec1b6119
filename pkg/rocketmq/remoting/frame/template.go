package frame

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

// Value is the value of a field of a Template. The zero Value leaves its field out.
type Value struct {
	kind   valueKind
	number int64
	text   string
	bytes  []byte
}

type valueKind uint8

const (
	absentValue valueKind = iota
	numberValue
	textValue
	bytesValue
)

// Number is the value that has the decimal digits of n.
func Number(n int64) Value { return Value{kind: numberValue, number: n} }

// Text is the value s.
func Text(s string) Value { return Value{kind: textValue, text: s} }

// Bytes is the value whose text is b.
func Bytes(b []byte) Value { return Value{kind: bytesValue, bytes: b} }

func (v *Value) appendTo(b []byte) []byte {
	switch v.kind {
	case numberValue:
		return strconv.AppendInt(b, v.number, 10)
	case textValue:
		return append(b, v.text...)
	default:
		return append(b, v.bytes...)
	}
}

// Template writes headers that differ only in their encoding, their Opaque and the values of some fields. Several
// goroutines may use it at once.
type Template struct {
	fields []templateField // sorted by name
	// The JSON header without fields, in pieces: the fields belong after the first one, and Opaque after the second.
	jsonStart, jsonMiddle, jsonEnd string
	// The binary header without fields.
	binary []byte
}

type templateField struct {
	name string
	// place is the index of the field's value among the arguments of Append, or -1 for a constant field.
	place int
	// The encoded field up to its value, and for a constant field with its value.
	json, binary []byte
}

// NewTemplate makes the template of headers that are like c, with its fields, and have further fields of these names.
// No name may occur twice.
func NewTemplate(c Command, names ...string) *Template {
	t := new(Template)
	for _, constant := range c.SortedFields(nil) {
		f := newTemplateField(constant.Name, -1)
		f.json, f.binary = append(f.json, quote(constant.Value)...), appendText32(f.binary, constant.Value)
		t.fields = append(t.fields, f)
	}
	for place, name := range names {
		t.fields = append(t.fields, newTemplateField(name, place))
	}
	slices.SortFunc(t.fields, func(a, b templateField) int { return strings.Compare(a.name, b.name) })

	c.Opaque, c.Fields, c.List = 0, nil, nil
	t.binary = appendBinary(nil, &c)
	text := string(appendJSON(nil, &c))
	fields, opaque := strings.IndexByte(text, ','), strings.Index(text, `"opaque":`)+len(`"opaque":`)
	t.jsonStart, t.jsonMiddle, t.jsonEnd = text[:fields], text[fields:opaque], text[opaque+len("0"):]
	return t
}

func newTemplateField(name string, place int) templateField {
	return templateField{name: name, place: place, json: append(quote(name), ':'), binary: appendText16(nil, name)}
}

func quote(s string) []byte {
	w := fastjson.NewWriter(nil, false)
	w.String(s)
	return w.Bytes()
}

// Append appends the same bytes as the function Append. It needs one value for each name that NewTemplate was given,
// in that order. If b has room, it allocates only for a JSON value that needs escapes or is not ASCII.
func (t *Template) Append(b []byte, e Encoding, opaque int32, bodySize int, values ...Value) []byte {
	at := len(b)
	b = binary.BigEndian.AppendUint64(b, 0)
	if e == Binary {
		b = t.appendBinary(b, opaque, values)
	} else {
		b = t.appendJSON(b, opaque, values)
	}
	putPrefix(b[at:], e, bodySize)
	return b
}

func (t *Template) appendJSON(b []byte, opaque int32, values []Value) []byte {
	b = append(b, t.jsonStart...)
	start := len(b)
	for i := range t.fields {
		f := &t.fields[i]
		switch {
		case f.place >= 0 && values[f.place].kind == absentValue:
			continue
		case len(b) == start:
			b = append(b, `,"extFields":{`...)
		default:
			b = append(b, ',')
		}
		if b = append(b, f.json...); f.place >= 0 {
			b = values[f.place].appendQuoted(b)
		}
	}
	if len(b) > start {
		b = append(b, '}')
	}
	b = strconv.AppendInt(append(b, t.jsonMiddle...), int64(opaque), 10)
	return append(b, t.jsonEnd...)
}

func (v *Value) appendQuoted(b []byte) []byte {
	at := len(b)
	b = v.appendTo(append(b, '"'))
	if text := b[at+1:]; v.kind != numberValue && plainLength(text) < len(text) {
		return append(b[:at], quote(string(text))...)
	}
	return append(b, '"')
}

func (t *Template) appendBinary(b []byte, opaque int32, values []Value) []byte {
	const opaqueAt = 5 // behind code, language and version
	b = append(b, t.binary...)
	start := len(b)
	binary.BigEndian.PutUint32(b[start-len(t.binary)+opaqueAt:], uint32(opaque))
	for i := range t.fields {
		switch f := &t.fields[i]; {
		case f.place < 0:
			b = append(b, f.binary...)
		case values[f.place].kind != absentValue:
			b = append(append(b, f.binary...), 0, 0, 0, 0)
			at := len(b)
			b = values[f.place].appendTo(b)
			binary.BigEndian.PutUint32(b[at-4:], uint32(len(b)-at))
		}
	}
	binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}
