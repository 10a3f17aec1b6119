package entry

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

// FieldDifference is a JSON field in which two configs differ. A missing value is empty.
type FieldDifference struct{ Name, Left, Right string }

// Differences returns the fields in which two topics or two groups differ.
func Differences(left, right Value) []FieldDifference {
	switch l := left.(type) {
	case *TopicConfig:
		if r, ok := right.(*TopicConfig); ok {
			return differences(topicProperties, l, r, l.UnknownFields, r.UnknownFields)
		}
	case *GroupConfig:
		if r, ok := right.(*GroupConfig); ok {
			return differences(groupProperties, l, r, l.UnknownFields, r.UnknownFields)
		}
	}
	return nil
}

func differences[T any](props []jsonProperty[T], l, r *T, lu, ru []RawJSONField) []FieldDifference {
	var out []FieldDifference
	add := func(name, left, right string) {
		if left != right {
			out = append(out, FieldDifference{Name: name, Left: left, Right: right})
		}
	}
	for i := range props {
		add(props[i].name, propertyJSON(&props[i], l), propertyJSON(&props[i], r))
	}
	for _, f := range lu {
		add(f.Name, f.Raw, GetRawField(ru, f.Name))
	}
	for _, f := range ru {
		if !slices.ContainsFunc(lu, func(o RawJSONField) bool { return o.Name == f.Name }) {
			add(f.Name, "", f.Raw)
		}
	}
	return out
}

func propertyJSON[T any](p *jsonProperty[T], v *T) string {
	w := fastjson.NewWriter(nil, false)
	p.write(w, v)
	return string(w.Bytes())
}
