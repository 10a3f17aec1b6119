package main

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

// compare returns the differences, in a fixed order. Each fact is right if any of RocketMQ's outcomes has it.
func compare(s scenario, l list, tandem outcome, rockets ...outcome) (found []difference) {
	all := append([]outcome{tandem}, rockets...)
	aspects := map[subject]map[string]string{}
	for _, o := range all {
		for sub, facts := range o.facts {
			if aspects[sub] == nil {
				aspects[sub] = map[string]string{}
			}
			maps.Copy(aspects[sub], facts)
		}
	}
	for sub := range aspects {
		for aspect := range aspects[sub] {
			if d, differs := compareFact(s, l, difference{subject: sub, aspect: aspect}, tandem, rockets); differs {
				found = append(found, d)
			}
		}
	}
	slices.SortFunc(found, func(a, b difference) int {
		return cmp.Or(strings.Compare(a.part, b.part), strings.Compare(a.String(), b.String()))
	})
	return found
}

func compareFact(s scenario, l list, d difference, tandem outcome, rockets []outcome) (_ difference, differs bool) {
	d.tandem = tandem.value(d.subject, d.aspect)
	for _, rocket := range rockets {
		if tandem.late[d.label] || rocket.late[d.label] ||
			d.part != "" && (tandem.facts[d.subject] == nil || rocket.facts[d.subject] == nil) {
			continue
		}
		candidate := d
		if candidate.rocket = rocket.value(d.subject, d.aspect); candidate.rocket == d.tandem {
			return d, false
		}
		if !differs || d.entry == "" {
			candidate.entry = l.entryFor(finding{candidate, s, rocket})
			if !differs || candidate.entry != "" {
				d, differs = candidate, true
			}
		}
	}
	return d, differs
}

// unlisted returns the differences that are failures.
func unlisted(all []difference) []difference {
	return slices.DeleteFunc(slices.Clone(all), func(d difference) bool { return d.entry != "" })
}
