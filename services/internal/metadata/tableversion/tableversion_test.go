package tableversion

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

func TestCompare(t *testing.T) {
	all := func(v *storagev1.NotedVersion) *storagev1.TableVersions {
		return &storagev1.TableVersions{Topics: v, Groups: v, Offsets: v, Accounts: v}
	}
	committed := all(&storagev1.NotedVersion{Epoch: 3, Counter: 10, Sum: 1})
	committed.ConfirmedOffsets = committed.GetOffsets()
	everything := OutdatedTables{true, true, true, true, true}
	for name, tc := range map[string]struct {
		own  *storagev1.TableVersions
		want OutdatedTables
	}{
		"an earlier change":                {all(&storagev1.NotedVersion{Epoch: 3, Counter: 9, Sum: 2}), everything},
		"more changes in an earlier epoch": {all(&storagev1.NotedVersion{Epoch: 2, Counter: 20, Sum: 2}), everything},
		"the same content":                 {all(&storagev1.NotedVersion{Epoch: 2, Counter: 9, Sum: 1}), OutdatedTables{}},
		"a later change":                   {all(&storagev1.NotedVersion{Epoch: 3, Counter: 11, Sum: 2}), OutdatedTables{}},
		"no tables, and rights are off":    {nil, OutdatedTables{Topics: true, Groups: true, Offsets: true, ConfirmedOffsets: true}},
	} {
		if got := FindOutdated(tc.own, committed); got != tc.want {
			t.Errorf("%s: %+v, want %+v", name, got, tc.want)
		}
		if FindOutdated(tc.own, nil).Any() {
			t.Errorf("%s: the node is behind without a note", name)
		}
	}
}
