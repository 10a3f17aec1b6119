package operation

import (
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// EventKindName returns the name by which people choose a kind of events, such as site-switch.
func EventKindName(kind storagev1.EventKind) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(kind.String(), "EVENT_KIND_"), "_", "-"))
}

// EventKindNames returns the names of all kinds of events.
func EventKindNames() (names []string) {
	for kind := 1; kind < len(storagev1.EventKind_name); kind++ {
		names = append(names, EventKindName(storagev1.EventKind(kind)))
	}
	return names
}

// ParseEventKinds reads the names of kinds of events. Its error names the field.
func ParseEventKinds(field string, names []string) (kinds []storagev1.EventKind, _ error) {
	for _, name := range names {
		kind := storagev1.EventKind_value["EVENT_KIND_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))]
		if kind == 0 {
			return nil, errdefs.Invalid(field, "%.64q is no kind of events", name).
				WithRemedy("choose among %s", strings.Join(EventKindNames(), ", "))
		}
		kinds = append(kinds, storagev1.EventKind(kind))
	}
	return kinds, nil
}
