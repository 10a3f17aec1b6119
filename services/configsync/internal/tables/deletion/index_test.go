package deletion

import (
	"slices"
	"strconv"
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestFindingAGroupReadsOnlyWhatHasChanged(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tables, err := registry.Open(memfs.New(), "/", registry.Options{})
	must(err)
	defer func() { must(tables.Close()) }()
	must(tables.BeginEpoch(t.Context(), 1))
	m := &Deleter{Tables: tables}
	expect := func(commits []table.Commit, want ...table.Reset) {
		t.Helper()
		_, err := tables.CommitOffsets(t.Context(), commits, false)
		must(err)
		got, err := m.OffsetRemovals(t.Context(), "g7")
		if must(err); !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}
	}
	var commits []table.Commit
	for i := range 1000 {
		commits = append(commits, table.Commit{Topic: "T", Group: "g" + strconv.Itoa(i), Offset: 1})
	}
	first := table.Reset{Topic: "T", Group: "g7", Offset: entry.NoOffset}
	expect(commits, first)
	before := m.offsetsByGroup.tracker
	expect([]table.Commit{{Topic: "U", Group: "g7"}}, first, table.Reset{Topic: "U", Group: "g7", Offset: entry.NoOffset})
	changed, _, _ := before.changesSinceLastCall(tables.Snapshot(entry.ConsumerOffsets))
	if n := len(slices.Collect(changed)); n != 1 {
		t.Errorf("the second search has read %d entries", n)
	}
}
