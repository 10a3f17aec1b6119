package table

import (
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// forbiddenField is a top-level field of the groups' file: {group: {topic: bits}}, with the bits of a topic's
// permission. It is kept among the unknown fields, so that nodes of all releases replicate and save it.
const forbiddenField = "forbiddenTable"

// forbiddenTopics has the forbidden permissions by group and topic. It never changes once a table has it.
type forbiddenTopics map[string]map[string]int64

// readForbidden reads forbiddenField. What is of another shape forbids nothing.
func readForbidden(unknown []entry.RawJSONField) forbiddenTopics {
	raw := entry.GetRawField(unknown, forbiddenField)
	if raw == "" {
		return nil
	}
	all := forbiddenTopics{}
	eachJSONMember(raw, func(group, topics string) {
		all[group] = map[string]int64{}
		eachJSONMember(topics, func(topic, value string) {
			if bits, err := fastjson.NewReader([]byte(value)).Int(1, math.MaxInt32); err == nil {
				all[group][topic] = bits
			}
		})
	})
	return all
}

// eachJSONMember calls visit for the members of a JSON value that is an object.
func eachJSONMember(raw string, visit func(name, value string)) {
	r := fastjson.NewReader([]byte(raw))
	_ = r.Object(func(key []byte) error { // another value has no members
		name := string(key)
		value, err := r.Raw()
		visit(name, value)
		return err
	})
}

func (b forbiddenTopics) toJSONField() entry.RawJSONField {
	w := fastjson.NewWriter(nil, false)
	w.Begin()
	for _, group := range slices.Sorted(maps.Keys(b)) {
		w.Key(group)
		w.Begin()
		for _, topic := range slices.Sorted(maps.Keys(b[group])) {
			w.Key(topic)
			w.Int(b[group][topic])
		}
		w.End()
	}
	w.End()
	return entry.RawJSONField{Name: forbiddenField, Raw: string(w.Bytes())}
}

// ForbidsRead reports whether a table of groups forbids a group to read a topic.
func (t *Table) ForbidsRead(group, topic string) bool {
	return t.forbiddenTopics[group][topic]&int64(entry.PermRead) != 0
}

// ForbiddenTopics returns the topics that a group may not read, in the order of their names.
func (t *Table) ForbiddenTopics(group string) (topics []string) {
	for topic := range t.forbiddenTopics[group] {
		if t.ForbidsRead(group, topic) {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// GroupsWithForbiddenTopics returns the groups that may not read some topic, in the order of their names. They need not
// have an entry.
func (t *Table) GroupsWithForbiddenTopics() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.forbiddenTopics)), func(group string) bool {
		return len(t.ForbiddenTopics(group)) == 0
	})
}

// Etag is the Etag of an entry of t. A group's Etag also changes with its forbidden topics.
func (t *Table) Etag(e Entry) uint64 {
	topics := t.ForbiddenTopics(e.Key)
	if len(topics) == 0 {
		return e.Etag()
	}
	fields := make([]entry.RawJSONField, len(topics))
	for i, topic := range topics {
		fields[i].Name = topic
	}
	return e.Etag() + entry.HashRawFields(fields)
}

// SetForbiddenTopics sets all topics that each of the groups may not read.
func (e *Edit) SetForbiddenTopics(groups map[string][]string) error {
	all := forbiddenTopics{}
	for group, topics := range groups {
		if slices.Equal(slices.Compact(slices.Sorted(slices.Values(topics))), e.draft.ForbiddenTopics(group)) {
			continue
		}
		if len(all) == 0 {
			maps.Copy(all, e.draft.forbiddenTopics)
		}
		all[group] = map[string]int64{}
		for _, topic := range topics {
			all[group][topic] = int64(entry.PermRead)
		}
	}
	if len(all) == 0 {
		return nil
	}
	maps.DeleteFunc(all, func(_ string, topics map[string]int64) bool { return len(topics) == 0 })
	fields, size := entry.SetRawField(slices.Clone(e.draft.unknownFields), all.toJSONField()), 0
	for _, f := range fields {
		size += len(f.Name) + len(f.Raw)
	}
	if size > MaxEntryBytes {
		return entryTooLargeError(forbiddenField, size)
	}
	e.setUnknownFields(fields)
	return nil
}
