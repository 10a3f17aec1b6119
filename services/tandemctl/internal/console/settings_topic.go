package console

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

const (
	attributeType = "message.type"
	maxQueues     = 65535
	noWindow      = "none"
)

func topicSettings() settings[*config.Topic] {
	return settings[*config.Topic]{
		noun: "topic", path: "/topic", command: "topic", permit: Topics, maxName: rocketmq.MaxTopic,
		table: (*admin.Cluster).TopicTable, warn: warnOfTopic, checkNew: admin.CheckNewTopic,
		named: func(name string) *config.Topic { return &config.Topic{Name: name, Attributes: map[string]string{}} },
		all: []setting[*config.Topic]{
			typeSetting(),
			queuesSetting("write_queues", "Write queues", "Producers send to this many queues in each broker group.",
				func(t *config.Topic) *int32 { return &t.WriteQueues }),
			queuesSetting("read_queues", "Read queues", "Consumers read this many. They also read queues that you remove, "+
				"until those are drained.", func(t *config.Topic) *int32 { return &t.ReadQueues }),
			permSetting(),
			windowSetting(),
			retentionSetting(),
			expirySetting(),
		},
	}
}

func typeSetting() setting[*config.Topic] {
	return setting[*config.Topic]{
		field: field{Name: "type", Label: "Type", Value: "NORMAL", Options: []option{
			{"NORMAL", "NORMAL"},
			{"FIFO", "FIFO"},
			{"DELAY", "DELAY"},
			{"TRANSACTION", "TRANSACTION"},
			{"PRIORITY", "PRIORITY"},
			{"LITE", "LITE"},
			{"MIXED", "MIXED"},
		}, Hint: "RocketMQ's gRPC clients can send only messages of this type. MIXED takes the first four types. " +
			"A PRIORITY topic has as many priorities as queues."},
		column: "attributes", attribute: attributeType,
		get: func(t *config.Topic) string {
			return cmp.Or(strings.ToUpper(t.GetAttributes()[attributeType]), "NORMAL")
		},
		set: func(t *config.Topic, f form) (err error) {
			t.Attributes[attributeType], err = f.choice("type")
			return err
		},
	}
}

func queuesSetting(name, label, hint string, of func(*config.Topic) *int32) setting[*config.Topic] {
	return setting[*config.Topic]{
		field: field{Name: name, Label: label, Hint: hint, Value: "16"}, column: name,
		get: func(t *config.Topic) string { return fmt.Sprint(*of(t)) },
		set: func(t *config.Topic, f form) (err error) {
			*of(t), err = f.number(name, 1, maxQueues)
			return err
		},
	}
}

func permSetting() setting[*config.Topic] {
	return setting[*config.Topic]{
		field: field{Name: "perm", Label: "Permissions", Value: "rw", Options: []option{
			{"rw", "read and write"}, {"r", "read only"}, {"w", "write only"}, {"-", "neither read nor write"},
		}},
		column: "perm",
		get:    func(t *config.Topic) string { return operation.PermText(t.GetPerm()) },
		set: func(t *config.Topic, f form) error {
			text, err := f.choice("perm")
			perm, _ := operation.ParsePerm(text) // each option is a permission
			t.Perm = &perm
			return err
		},
	}
}

func windowSetting() setting[*config.Topic] {
	return setting[*config.Topic]{
		field: field{Name: "window", Label: "Deduplication window", Value: noWindow, Hint: "A broker group stores a " +
			"duplicate within this time only once. Write `none`, or a time from `1s` to `1h`."},
		column: "attributes", attribute: rocketmq.AttributeDedupWindow,
		get: func(t *config.Topic) string {
			if text := t.GetAttributes()[rocketmq.AttributeDedupWindow]; rocketmq.DedupWindow(t.GetName(), text) > 0 {
				return text
			}
			return noWindow
		},
		set: func(t *config.Topic, f form) error {
			text := f.get("window")
			if text == "" || text == noWindow {
				return nil
			}
			window, err := rocketmq.ParseDedupWindow(text)
			if err != nil {
				return errdefs.Invalid("window", "cannot be %.64q", text).
					WithRemedy("write `none`, or a time with its unit from `1s` to `1h`")
			}
			if window > 0 {
				t.Attributes[rocketmq.AttributeDedupWindow] = rocketmq.StoredDedupWindow(text)
			}
			return nil
		},
	}
}

func retentionSetting() setting[*config.Topic] {
	return setting[*config.Topic]{
		field: field{Name: "retention", Label: "Retention", Value: operation.DefaultRetention, Hint: "The archive keeps " +
			"the messages for this time. Write `default`, `forever`, or whole hours or days, such as `365d`."},
		column: "attributes", attribute: rocketmq.AttributeReserveTime, get: operation.RetentionText,
		set: func(t *config.Topic, f form) error {
			hours, err := operation.ParseRetention("retention", cmp.Or(f.get("retention"), operation.DefaultRetention))
			if hours != "" {
				t.Attributes[rocketmq.AttributeReserveTime] = hours
			}
			return err
		},
	}
}

func warnOfTopic(f form) (all []notice) {
	warn := func(when bool, text string) {
		if when {
			all = append(all, notice{Reason: text, Tone: toneWarn})
		}
	}
	warn(f.changed("perm") && !strings.Contains(f.get("perm"), "w"), "Sends to this topic will be refused.")
	warn(f.changed("perm") && !strings.Contains(f.get("perm"), "r"), "Consumers will get no messages of this topic.")
	if f.field("name").Fixed { // the topic exists, and may be in use
		warn(f.changed("retention") && f.get("retention") != "forever",
			"Archived messages that are older than the new retention are deleted after a day, and cannot be brought back.")
		was := f.field("type").Was
		warn(f.changed("type") && (f.get("type") != "MIXED" || was == rocketmq.TypePriority || was == rocketmq.TypeLite),
			"gRPC clients can no longer send messages of other types.")
	}
	return all
}
