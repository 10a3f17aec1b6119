package reference

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/service"
	broker "github.com/tandemlog/tandem/services/broker/app"
)

// sharedSections are at the top of every program's file, so the page lists their keys once.
var sharedSections = []string{"telemetry", "rights"}

// brokerParts are the programs whose keys a broker has in a section of the same name.
var brokerParts = []string{"storage", "configsync", "proxy"}

// sectionTexts begin the parts of the page, by their heading.
var sectionTexts = map[string]string{
	"broker": "A broker has these keys, and usually needs only the first few. Its sections [`storage`](#storage), " +
		"[`configsync`](#configsync) and [`proxy`](#proxy) take the keys of those programs. The storage's " +
		"`archive` keys can also stand at the top of a broker's file.",
	"storage":    "These are the keys of the separate program `storage`. A broker has them below `storage`.",
	"configsync": "These are the keys of the separate program `configsync`. A broker has them below `configsync`.",
	"proxy":      "These are the keys of the separate program `proxy`. A broker has them below `proxy`.",
	"ledger":     "These are the keys of the program `ledger`, which messaging does not need.",
	"telemetry":  "Every program has these keys for its log, its metrics and its traces.",
	"rights": "Every program has these keys for authentication and ACLs. A broker passes them on to its three " +
		"sections, where you can also set them, as in `proxy.rights.mode`.",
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
	ofBroker := brokerKeys(all[0], describe(t, broker.Spec(""), "nodes=mq:10911,mq:11911,mq:12911", "node=1"))
	unlisted := maps.Clone(ofBroker)
	firstWith := map[[2]string]string{} // the first program that has a key of this name and description
	for _, d := range all {
		fmt.Fprintf(&page, "\n## %s\n\n%s\n", d.Name, sectionTexts[d.Name])
		for _, key := range d.Keys {
			name := d.Name + "." + key.Name
			if d.Name == "broker" {
				if name = key.Name; slices.Contains(brokerParts, sectionOf(key)) {
					continue
				}
			}
			delete(unlisted, name)
			if slices.Contains(sharedSections, sectionOf(key)) || strings.HasPrefix(name, "archive.") {
				continue
			}
			inBroker, value := "", quoted(key.Value)
			if there, ok := ofBroker[name]; ok {
				if inBroker = there.differenceFrom(key); inBroker == derivedFrom(namesake(d.Name, key))+"." {
					inBroker, value = "", value+"; inherited"
				}
			} else if slices.Contains(brokerParts, d.Name) {
				inBroker = " A broker's section does not have this key."
			}
			for where, mark := range marks {
				if before, after, ok := strings.Cut(key.Doc, " It must be equal on all "+where); ok {
					key.Doc, value = before+after, value+"; "+mark
				}
			}
			if id := [2]string{key.Name, key.Doc}; firstWith[id] == "" {
				firstWith[id] = d.Name
			} else {
				key.Doc = fmt.Sprintf("It means the same as in [`%[1]s`](#%[1]s).", firstWith[id])
			}
			key.Doc += inBroker
			writeKey(&page, key, value)
		}
	}
	for name := range unlisted {
		t.Errorf("the page lacks the broker's key %s", name)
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

// brokerKey is the default of a key in a broker that is a single node, and the key from which it is derived, if any.
// Its doc is the broker's description, which may end with a condition for the default.
type brokerKey struct{ value, follows, doc string }

// brokerKeys also needs a node of a group, as only that shows all defaults that follow from other keys.
func brokerKeys(single, inGroup service.Description) map[string]brokerKey {
	keys := map[string]brokerKey{}
	for i, key := range single.Keys {
		keys[key.Name] = brokerKey{value: key.Value, follows: cmp.Or(inGroup.Keys[i].Follows, key.Follows), doc: key.Doc}
	}
	return keys
}

// differenceFrom returns the sentence that the key of a separate program needs to hold for a broker too.
func (b brokerKey) differenceFrom(key service.Key) string {
	const unless = "Unless you set it"
	switch {
	case strings.Count(b.doc, unless) > strings.Count(key.Doc, unless):
		return " A broker has another default. " + b.doc[strings.LastIndex(b.doc, unless):]
	case b.follows != "" && !strings.Contains(key.Doc, unless):
		text := derivedFrom(b.follows)
		if b.value != key.Value {
			text += " (" + quoted(b.value) + " in a single node)"
		}
		return text + "."
	case b.value != key.Value:
		return " In a broker, the default is " + quoted(b.value) + "."
	}
	return ""
}

func derivedFrom(key string) string { return " A broker derives the default from its `" + key + "`" }

// namesake returns the broker's key that the mark "inherited" stands for in a program's part of the page.
func namesake(program string, key service.Key) string {
	if program == "storage" {
		return key.Name
	}
	return "storage." + key.Name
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

// marks stand beside the default, in place of the sentence "It must be equal on all ...", which many keys have.
// The introduction explains each mark.
var marks = map[string]string{
	"nodes of the broker group.": "must match",
	"members.":                   "must match",
	"nodes of the broker group, and on its standby.":                      "must match with standby",
	"brokers of a broker group, but may differ between separate proxies.": "must match in brokers",
}

func writeKey(page *strings.Builder, key service.Key, value string) {
	fmt.Fprintf(page, "\n- **`%s`** (%s, default %s)\n\n  %s\n", key.Name, key.Type, value, escape(key.Doc))
}
