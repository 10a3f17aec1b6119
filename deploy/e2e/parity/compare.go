package parity

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// difference is a fact of Tandem's outcome that no outcome of RocketMQ has.
type difference struct {
	subject
	aspect         string
	rocket, tandem string // the values
	entry          string // of the list, if one covers it
}

func (d difference) String() string {
	return fmt.Sprintf("%s, %s: RocketMQ %q, Tandem %q", d.subject, d.aspect, d.rocket, d.tandem)
}

// noJudge stands for all differences of a scenario that RocketMQ could not play.
var noJudge = difference{subject: subject{kind: "play"}, aspect: result, rocket: "broken", tandem: "not judged"}

// compare returns the differences, in a fixed order. The facts of a message are right if one sound play of RocketMQ
// has them all. Otherwise the differences are those from the nearest play.
func compare(s scenario, l list, tandem outcome, rockets ...outcome) (found []difference) {
	var plays []map[string][]difference
	messages := map[string]bool{}
	for _, rocket := range rockets {
		if !rocket.sound() {
			continue
		}
		byMessage := map[string][]difference{}
		for _, d := range differences(tandem, rocket) {
			d.entry = l.entryFor(finding{d, s, rocket})
			byMessage[stepOf(d.label)], messages[stepOf(d.label)] = append(byMessage[stepOf(d.label)], d), true
		}
		plays = append(plays, byMessage)
	}
	if plays == nil {
		return []difference{noJudge}
	}
	for message := range messages {
		nearest := slices.MinFunc(plays, func(a, b map[string][]difference) int {
			return len(unlisted(a[message])) - len(unlisted(b[message]))
		})
		found = append(found, nearest[message]...)
	}
	slices.SortFunc(found, func(a, b difference) int {
		return cmp.Or(strings.Compare(a.part, b.part), strings.Compare(a.String(), b.String()))
	})
	return found
}

// differences returns the facts in which two outcomes differ.
func differences(tandem, rocket outcome) (found []difference) {
	subjects := maps.Clone(tandem.facts)
	maps.Copy(subjects, rocket.facts)
	for sub := range subjects {
		late := (tandem.late[sub.label] || rocket.late[sub.label]) && (sub.kind != sendKind || sub.who != "sender")
		if late || sub.part != "" && (tandem.facts[sub] == nil || rocket.facts[sub] == nil) {
			continue
		}
		aspects := map[string]string{}
		maps.Copy(aspects, tandem.facts[sub])
		maps.Copy(aspects, rocket.facts[sub])
		for aspect := range aspects {
			if r, t := rocket.value(sub, aspect), tandem.value(sub, aspect); r != t {
				found = append(found, difference{subject: sub, aspect: aspect, rocket: r, tandem: t})
			}
		}
	}
	return found
}

// unlisted returns the differences that are failures.
func unlisted(all []difference) []difference {
	return slices.DeleteFunc(slices.Clone(all), func(d difference) bool { return d.entry != "" })
}
