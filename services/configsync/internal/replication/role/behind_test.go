package role

import (
	"errors"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/metadata/tableversion"
)

func TestWhatKeepsANodeFromLeading(t *testing.T) {
	for name, tc := range map[string]struct {
		lacks  tableversion.OutdatedTables
		silent []string
		waits  bool
	}{
		"topics":                         {tableversion.OutdatedTables{Topics: true}, []string{"a"}, true},
		"groups":                         {tableversion.OutdatedTables{Groups: true}, []string{"b"}, true},
		"accounts":                       {tableversion.OutdatedTables{Accounts: true}, []string{"a", "b"}, true},
		"accounts, and a peer responds":  {tableversion.OutdatedTables{Accounts: true}, []string{"a"}, false},
		"accounts, no standby":           {tableversion.OutdatedTables{Accounts: true}, []string{"a", "b", "dr"}, true},
		"accounts, a peer, no standby":   {tableversion.OutdatedTables{Accounts: true}, []string{"a", "dr"}, false},
		"offsets":                        {tableversion.OutdatedTables{Offsets: true}, []string{"a", "b"}, false},
		"topics that no peer has either": {tableversion.OutdatedTables{Topics: true}, nil, false},
	} {
		m := &Manager{peerPoll: replica.NewPoll(tc.silent)}
		m.opts.Peers, m.opts.OutdatedTables = []string{"a", "b"}, func() tableversion.OutdatedTables { return tc.lacks }
		m.opts.OtherSiteNodes = []string{"dr"}
		if err := m.checkNotBehind(nil); errors.Is(err, ErrBehind) != tc.waits {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAConfirmedResetMustComeFromAPeer(t *testing.T) {
	m := &Manager{peerPoll: replica.NewPoll([]string{"a"})}
	m.opts.OutdatedTables = func() tableversion.OutdatedTables { return tableversion.OutdatedTables{ConfirmedOffsets: true} }
	r := storageclient.Role{
		CommittedVersions: &storagev1.TableVersions{ConfirmedOffsets: &storagev1.NotedVersion{Epoch: 2, Counter: 7}},
	}
	m.roleSource = &node{role: r}
	for counter, waits := range map[int64]bool{6: true, 7: false} {
		offsets := table.NewBuilder(entry.ConsumerOffsets).Table(entry.Version{Epoch: 2, Counter: counter}, table.FormFull, nil)
		if err := m.checkNotBehind([]peerOffsets{{table: offsets}}); errors.Is(err, ErrBehind) != waits {
			t.Errorf("a peer has the counter %d: %v", counter, err)
		}
	}
}
