package entry

import (
	"cmp"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

// Perm is RocketMQ's PermName.
type Perm int32

// Permissions.
const (
	PermInherit  Perm = 1
	PermWrite    Perm = 2
	PermRead     Perm = 4
	PermPriority Perm = 8
)

// Filter types of a topic.
const (
	SingleTag = "SINGLE_TAG"
	MultiTag  = "MULTI_TAG"
)

// TopicConfig is RocketMQ's TopicConfig.
type TopicConfig struct {
	Name          string
	ReadQueues    int32
	WriteQueues   int32
	Perm          Perm
	FilterType    string // SingleTag or MultiTag
	SysFlag       int32  // 1: unit, 2: unit-sub
	Order         bool
	Attributes    map[string]string // since RocketMQ 5
	UnknownFields []RawJSONField    // unknown JSON fields, sorted by name

	absentFieldBits uint32 // a bit for each property that its JSON lacked
}

// NewTopic returns a config with RocketMQ's defaults.
func NewTopic(name string) *TopicConfig {
	return &TopicConfig{Name: name, ReadQueues: 16, WriteQueues: 16, Perm: PermRead | PermWrite, FilterType: SingleTag}
}

var topicProperties = []jsonProperty[TopicConfig]{
	mapProp("attributes", func(t *TopicConfig) *map[string]string { return &t.Attributes }),
	boolProp("order", false, func(t *TopicConfig) *bool { return &t.Order }),
	intProp("perm", int32(PermRead|PermWrite), func(t *TopicConfig) *int32 { return (*int32)(&t.Perm) }),
	intProp("readQueueNums", 16, func(t *TopicConfig) *int32 { return &t.ReadQueues }),
	{
		name: "topicFilterType",
		read: func(r *fastjson.Reader, t *TopicConfig) error {
			name, err := r.String()
			switch {
			case err != nil:
			case name == SingleTag:
				t.FilterType = SingleTag // All topics share one string.
			case name == MultiTag:
				t.FilterType = MultiTag
			default:
				err = r.Shape("unknown filter type %.40q", name)
			}
			return err
		},
		write:     func(w *fastjson.Writer, t *TopicConfig) { w.String(t.FilterType) },
		isDefault: func(t *TopicConfig) bool { return t.FilterType == SingleTag },
	},
	stringProp("topicName", func(t *TopicConfig) *string { return &t.Name }),
	intProp("topicSysFlag", 0, func(t *TopicConfig) *int32 { return &t.SysFlag }),
	intProp("writeQueueNums", 16, func(t *TopicConfig) *int32 { return &t.WriteQueues }),
}

// ReadTopicJSON reads the config stored under key.
func ReadTopicJSON(r *fastjson.Reader, key string) (*TopicConfig, error) {
	t := NewTopic(key)
	if err := readConfig(r, topicProperties, t, &t.absentFieldBits, &t.UnknownFields); err != nil {
		return nil, err
	}
	if t.Name != key {
		return nil, r.Shape("topic %.80q is stored under the name %.80q", t.Name, key)
	}
	t.Name = key // The name shares its memory with the key.
	return t, nil
}

// WriteJSON writes the config as RocketMQ does.
func (t *TopicConfig) WriteJSON(w *fastjson.Writer) {
	writeConfig(w, topicProperties, t, t.absentFieldBits, t.UnknownFields)
}

// Kind is Topics.
func (t *TopicConfig) Kind() Kind { return Topics }

// AppendJSON appends the compact form.
func (t *TopicConfig) AppendJSON(b []byte) []byte {
	w := fastjson.NewWriter(b, false)
	t.WriteJSON(w)
	return w.Bytes()
}

// Equal reports whether all fields are equal, unknown ones included.
func (t *TopicConfig) Equal(v Value) bool {
	o, ok := v.(*TopicConfig)
	return ok && t.Name == o.Name && t.ReadQueues == o.ReadQueues && t.WriteQueues == o.WriteQueues && t.Perm == o.Perm &&
		t.FilterType == o.FilterType && t.SysFlag == o.SysFlag && t.Order == o.Order &&
		maps.Equal(t.Attributes, o.Attributes) && slices.Equal(t.UnknownFields, o.UnknownFields)
}

// Clone returns a copy that may be changed.
func (t *TopicConfig) Clone() *TopicConfig {
	c := *t
	c.Attributes = maps.Clone(t.Attributes)
	c.UnknownFields = slices.Clone(t.UnknownFields)
	return &c
}

// Validate checks a topic before it is saved; maxQueues bounds both queue counts.
func (t *TopicConfig) Validate(maxQueues int32) error {
	return cmp.Or(ValidateTopicName(t.Name), t.validateFields(maxQueues, PermPriority))
}

// validateFields checks all but the name.
func (t *TopicConfig) validateFields(maxQueues int32, noPerm Perm) error {
	for _, q := range []struct {
		field string
		n     int32
	}{{"read_queues", t.ReadQueues}, {"write_queues", t.WriteQueues}} {
		if q.n < 0 || q.n > maxQueues {
			return ErrField.WithField(q.field).WithMsg("%d queues", q.n).WithRemedy("use 0 to %d", maxQueues)
		}
	}
	if t.Perm < 0 || t.Perm >= noPerm {
		return ErrField.WithField("perm").WithMsg("permission %d", t.Perm).
			WithRemedy("use the sum of 4 (read), 2 (write) and 1 (inherit)")
	}
	if t.FilterType != SingleTag && t.FilterType != MultiTag {
		return ErrField.WithField("filter_type").WithMsg("filter type %.40q", t.FilterType).
			WithRemedy("use %s or %s", SingleTag, MultiTag)
	}
	if err := cmp.Or(validateAttributes(t.Attributes), validateUnknownFields(t.UnknownFields, topicProperties)); err != nil {
		return err
	}
	if t.SysFlag < 0 || t.SysFlag > 3 {
		return ErrField.WithField("sys_flag").WithMsg("flag %d", t.SysFlag).WithRemedy("use the sum of 1 (unit) and 2 (unit-sub)")
	}
	return nil
}
