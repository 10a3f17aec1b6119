package tableversion

import (
	"cmp"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// OutdatedTables names the tables in which a node lacks changes. ConfirmedOffsets says that it lacks a change of
// offsets that was confirmed to an operator, and not only commits.
type OutdatedTables struct{ Topics, Groups, Offsets, Accounts, ConfirmedOffsets bool }

// Any reports whether the node lacks a change of any table.
func (l OutdatedTables) Any() bool { return l != OutdatedTables{} }

// FindOutdated returns which committed changes a node with the versions own lacks. Either argument may be nil.
func FindOutdated(own, committed *storagev1.TableVersions) OutdatedTables {
	return OutdatedTables{
		Topics:   isBehind(own.GetTopics(), committed.GetTopics()),
		Groups:   isBehind(own.GetGroups(), committed.GetGroups()),
		Offsets:  isBehind(own.GetOffsets(), committed.GetOffsets()),
		Accounts: own.GetAccounts() != nil && isBehind(own.GetAccounts(), committed.GetAccounts()),

		ConfirmedOffsets: isBehind(own.GetOffsets(), committed.GetConfirmedOffsets()),
	}
}

// LatestPerTable returns the later version of each table. Either argument may be nil.
func LatestPerTable(a, b *storagev1.TableVersions) *storagev1.TableVersions {
	later := func(x, y *storagev1.NotedVersion) *storagev1.NotedVersion {
		if x == nil || precedes(x, y) {
			return y
		}
		return x
	}
	return &storagev1.TableVersions{
		Topics: later(a.GetTopics(), b.GetTopics()), Groups: later(a.GetGroups(), b.GetGroups()),
		Offsets: later(a.GetOffsets(), b.GetOffsets()), Accounts: later(a.GetAccounts(), b.GetAccounts()),
		ConfirmedOffsets: later(a.GetConfirmedOffsets(), b.GetConfirmedOffsets()),
	}
}

// isBehind reports whether own precedes the committed version. It ignores the versions if the content is equal, as each
// new leader gives its tables a new version.
func isBehind(own, committed *storagev1.NotedVersion) bool {
	if committed == nil || own != nil && own.GetSum() == committed.GetSum() && committed.GetSum() != 0 {
		return false
	}
	return precedes(own, committed)
}

func precedes(a, b *storagev1.NotedVersion) bool {
	return cmp.Or(cmp.Compare(a.GetEpoch(), b.GetEpoch()), cmp.Compare(a.GetCounter(), b.GetCounter())) < 0
}

// FromStatus returns the versions that the status of a config sync node shows.
func FromStatus(st *configsyncv1.StatusResponse) *storagev1.TableVersions {
	byKind := map[configsyncv1.Kind]*storagev1.NotedVersion{}
	for _, k := range st.GetKinds() {
		v := k.GetVersion().GetDataVersion()
		byKind[k.GetKind()] = &storagev1.NotedVersion{
			Epoch: v.GetStateVersion(), Counter: v.GetCounter(), Sum: k.GetVersion().GetSum(),
		}
	}
	all := &storagev1.TableVersions{
		Topics: byKind[configsyncv1.Kind_KIND_TOPICS], Groups: byKind[configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS],
		Offsets: byKind[configsyncv1.Kind_KIND_CONSUMER_OFFSETS],
	}
	if r := st.GetRights(); st.GetKeepsAccounts() {
		all.Accounts = &storagev1.NotedVersion{}
		if r.GetDocumentId() != "" { // a document without an id has no accounts
			all.Accounts.Epoch, all.Accounts.Counter = int64(r.GetEpoch()), int64(r.GetCounter())
		}
	}
	return all
}

// CoversOperatorOffsets reports whether a table of offsets with this version has all changes that were confirmed to an
// operator.
func CoversOperatorOffsets(epoch, counter int64, committed *storagev1.TableVersions) bool {
	return !isBehind(&storagev1.NotedVersion{Epoch: epoch, Counter: counter}, committed.GetConfirmedOffsets())
}
