package console

import (
	"cmp"
	"fmt"
	"math"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const attributeFrom = "consume.from"

func groupSettings() settings[*config.Group] {
	return settings[*config.Group]{
		noun: "consumer group", path: "/group", command: "group", permit: Groups, maxName: rocketmq.MaxGroup,
		table: (*admin.Cluster).GroupTable, warn: warnOfGroup,
		named: func(name string) *config.Group { return &config.Group{Name: name, Attributes: map[string]string{}} },
		all: []setting[*config.Group]{
			switchSetting(field{Name: "consume_enable", Label: "May consume", Value: "yes"},
				func(g *config.Group) bool { return g.ConsumeEnable == nil || g.GetConsumeEnable() },
				func(g *config.Group, on bool) { g.ConsumeEnable = &on }),
			switchSetting(field{Name: "consume_message_orderly", Label: "Consumes in order", Value: "no"},
				(*config.Group).GetConsumeMessageOrderly, func(g *config.Group, on bool) { g.ConsumeMessageOrderly = on }),
			numberSetting(field{
				Name: "retry_max_times", Label: "Retries", Value: "16",
				Hint: "After this many retries a message becomes a dead letter. With `-1` it never does.",
			}, -1, math.MaxInt32, func(g *config.Group) **int32 { return &g.RetryMaxTimes }),
			numberSetting(field{Name: "consume_timeout_minutes", Label: "Timeout in minutes", Value: "15"},
				1, math.MaxInt32, func(g *config.Group) **int32 { return &g.ConsumeTimeoutMinutes }),
			startSetting(),
			factorSetting(),
			parentSetting(),
			modelSetting(),
		},
	}
}

func switchSetting(in field, get func(*config.Group) bool, set func(*config.Group, bool)) setting[*config.Group] {
	in.Options = []option{{"yes", "yes"}, {"no", "no"}}
	return setting[*config.Group]{
		field: in, column: in.Name,
		get: func(g *config.Group) string {
			if get(g) {
				return "yes"
			}
			return "no"
		},
		set: func(g *config.Group, f form) error {
			text, err := f.choice(in.Name)
			set(g, text == "yes")
			return err
		},
	}
}

func numberSetting(in field, least, most int32, of func(*config.Group) **int32) setting[*config.Group] {
	return setting[*config.Group]{
		field: in, column: in.Name,
		get: func(g *config.Group) string {
			if n := *of(g); n != nil {
				return fmt.Sprint(*n)
			}
			return in.Value
		},
		set: func(g *config.Group, f form) error {
			n, err := f.number(in.Name, least, most)
			*of(g) = &n
			return err
		},
	}
}

func startSetting() setting[*config.Group] {
	const unset = "default"
	return setting[*config.Group]{
		field: field{Name: "from", Label: "Begins at", Value: unset, Options: []option{
			{unset, "the default"}, {"earliest", "the earliest message"}, {"latest", "new messages"},
		}, Hint: "This holds for a topic in which the consumer group has no offsets yet."},
		column: "attributes", attribute: attributeFrom,
		get: func(g *config.Group) string { return cmp.Or(g.GetAttributes()[attributeFrom], unset) },
		set: func(g *config.Group, f form) error {
			text, err := f.choice("from")
			if text != unset {
				g.Attributes[attributeFrom] = text
			}
			return err
		},
	}
}

func warnOfGroup(f form) (all []notice) {
	warn := func(when bool, text string) {
		if when {
			all = append(all, notice{Reason: text, Tone: toneWarn})
		}
	}
	warn(f.changed("consume_enable") && f.get("consume_enable") == "no",
		"Its members will get no messages, and its lag will grow.")
	warn(f.changed("parent") && f.field("name").Fixed,
		"Its present consumers will be refused, because they do not fit the new parent topic.")
	warn(f.changed("parent") && f.get("parent") != "" && f.get("consume_message_orderly") == "no",
		"Push consumers keep the order of a lite topic only if the consumer group consumes in order.")
	return all
}
