package reference

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/service"
	broker "github.com/tandemlog/tandem/services/broker/app"
)

// sharedSections are at the top of every program's file, so the page lists their keys once.
var sharedSections = []string{"telemetry", "rights"}

// sectionTexts begin the parts of the page, by their heading.
var sectionTexts = map[string]string{
	"broker": "Most installations run only `broker`, and set only the first few of these keys. The sections " +
		"`storage`, `configsync` and `proxy` have the keys of the broker's three parts.",
	"storage":    "These are the keys of the separate program `storage`. A broker has them below `storage`.",
	"configsync": "These are the keys of the separate program `configsync`. A broker has them below `configsync`.",
	"proxy":      "These are the keys of the separate program `proxy`. A broker has them below `proxy`.",
	"ledger":     "These are the keys of the program `ledger`, which messaging does not need.",
	"telemetry":  "Every program has these keys for its log, its metrics and its traces.",
	"rights":     "Every program has these keys for authentication and ACLs.",
}

func sectionOf(key service.Key) string {
	if section, _, ok := strings.Cut(key.Name, "."); ok {
		return section
	}
	return ""
}

func TestTheConfigurationPageIsCurrent(t *testing.T) {
	var page strings.Builder
	page.WriteString(introduction(t, "configuration"))
	all := servers(t)
	writeBroker(&page, all[0], describe(t, broker.Spec(""), "nodes=mq-0,mq-1,mq-2", "node=1"))
	for _, d := range all[1:] {
		fmt.Fprintf(&page, "\n## %s\n\n%s\n", d.Name, sectionTexts[d.Name])
		for _, key := range d.Keys {
			if !slices.Contains(sharedSections, sectionOf(key)) {
				writeKey(&page, key, quoted(key.Value))
			}
		}
	}
	for _, section := range sharedSections {
		fmt.Fprintf(&page, "\n## %s\n\n%s\n", section, sectionTexts[section])
		for _, key := range all[0].Keys {
			if sectionOf(key) == section {
				writeKey(&page, key, defaultsOf(key, all))
			}
		}
	}
	keepCurrent(t, "deploy/docs/reference/configuration.md", page.String())
}

// writeBroker lists the keys of a single node. A node of a group shows which defaults follow from other keys.
func writeBroker(page *strings.Builder, single, inGroup service.Description) {
	fmt.Fprintf(page, "\n## broker\n\n%s\n", sectionTexts["broker"])
	for _, section := range []string{"", "archive", "storage", "configsync", "proxy"} {
		if section != "" {
			fmt.Fprintf(page, "\n### The broker's section %s\n", section)
		}
		for i, key := range single.Keys {
			if sectionOf(key) != section {
				continue
			}
			value, other := quoted(key.Value), inGroup.Keys[i]
			from := cmp.Or(other.Follows, key.Follows)
			if from != "" && other.Value != key.Value {
				value += " in a single node"
			}
			if from != "" && !strings.Contains(key.Doc, "Unless you set it") {
				key.Doc += " Unless you set it, the broker derives it from `" + from + "`."
			}
			writeKey(page, key, value)
		}
	}
}

// defaultsOf names the default of a shared key, and each program that has another one.
func defaultsOf(key service.Key, all []service.Description) string {
	text := quoted(key.Value)
	for _, d := range all {
		i := slices.IndexFunc(d.Keys, func(k service.Key) bool { return k.Name == key.Name })
		if value := d.Keys[i].Value; value != key.Value {
			text += ", " + quoted(value) + " in " + d.Name
		}
	}
	return text
}

func quoted(value string) string {
	if value == "" {
		return "empty"
	}
	return "`" + value + "`"
}

func writeKey(page *strings.Builder, key service.Key, value string) {
	fmt.Fprintf(page, "\n- **`%s`** (%s, default %s)\n\n  %s\n", key.Name, key.Type, value, escape(key.Doc))
}
