package wire

import (
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Kind is the wire form of a kind; the numbers are the same.
func Kind(k entry.Kind) configsyncv1.Kind { return configsyncv1.Kind(k) }

// KindOf is the way back; field names the field of the request.
func KindOf(field string, k configsyncv1.Kind) (entry.Kind, error) {
	if k < configsyncv1.Kind_KIND_TOPICS || k > configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS {
		return 0, errdefs.Invalid(field, "%d is no kind of table", k).WithRemedy("use 1 to 4")
	}
	return entry.Kind(k), nil
}

// KindsOf returns the kinds of a request in their order, all of them where there are none.
func KindsOf(field string, ks []configsyncv1.Kind) ([]entry.Kind, error) {
	if len(ks) == 0 {
		return entry.Kinds(), nil
	}
	asked := map[entry.Kind]bool{}
	for _, k := range ks {
		kind, err := KindOf(field, k)
		if err != nil {
			return nil, err
		}
		asked[kind] = true
	}
	var out []entry.Kind
	for _, k := range entry.Kinds() {
		if asked[k] {
			out = append(out, k)
		}
	}
	return out, nil
}

// Version is the wire form of a version.
func Version(v entry.Version) *configsyncv1.DataVersion {
	return &configsyncv1.DataVersion{StateVersion: v.State, Timestamp: v.Timestamp, Counter: v.Counter}
}

// VersionOf is the way back; nil is the version of a table that never changed.
func VersionOf(v *configsyncv1.DataVersion) entry.Version {
	return entry.Version{State: v.GetStateVersion(), Timestamp: v.GetTimestamp(), Counter: v.GetCounter()}
}

// TableVersion describes the version of t.
func TableVersion(t *table.Table) *configsyncv1.TableVersion {
	return &configsyncv1.TableVersion{
		Kind: Kind(t.Kind()), DataVersion: Version(t.Version()), Sum: t.Sum(), Entries: int64(t.Len()),
	}
}

// Lineages is the wire form of lineages.
func Lineages(lists []epochs.History) []*configsyncv1.Lineage {
	out := make([]*configsyncv1.Lineage, len(lists))
	for i, l := range lists {
		epochs := make([]*configsyncv1.Lineage_Epoch, len(l))
		for j, e := range l {
			epochs[j] = &configsyncv1.Lineage_Epoch{Epoch: e.Epoch, StartOffset: e.Start, Id: e.ID}
		}
		out[i] = &configsyncv1.Lineage{Epochs: epochs}
	}
	return out
}

// LineagesOf is the way back.
func LineagesOf(lists []*configsyncv1.Lineage) []epochs.History {
	out := make([]epochs.History, len(lists))
	for i, l := range lists {
		out[i] = epochs.FromProto(l.GetEpochs())
	}
	return out
}
