package role

import (
	"errors"
	"testing"

	"github.com/tandemlog/tandem/services/configsync/internal/replica"
	"github.com/tandemlog/tandem/services/internal/tablenote"
)

func TestWhatKeepsANodeFromLeading(t *testing.T) {
	for name, tc := range map[string]struct {
		lacks  tablenote.Lacks
		silent []string
		waits  bool
	}{
		"topics":                         {tablenote.Lacks{Topics: true}, []string{"a"}, true},
		"groups":                         {tablenote.Lacks{Groups: true}, []string{"b"}, true},
		"accounts":                       {tablenote.Lacks{Accounts: true}, []string{"a", "b"}, true},
		"accounts, and a peer responds":  {tablenote.Lacks{Accounts: true}, []string{"a"}, false},
		"accounts, no standby":           {tablenote.Lacks{Accounts: true}, []string{"a", "b", "dr"}, true},
		"accounts, a peer, no standby":   {tablenote.Lacks{Accounts: true}, []string{"a", "dr"}, false},
		"offsets":                        {tablenote.Lacks{Offsets: true}, []string{"a", "b"}, false},
		"topics that no peer has either": {tablenote.Lacks{Topics: true}, nil, false},
	} {
		m := &Manager{poll: replica.NewPoll(tc.silent)}
		m.o.Peers, m.o.Lacks = []string{"a", "b"}, func() tablenote.Lacks { return tc.lacks }
		m.o.OtherSite = []string{"dr"}
		if err := m.checkNotBehind(); errors.Is(err, ErrBehind) != tc.waits {
			t.Errorf("%s: %v", name, err)
		}
	}
}
