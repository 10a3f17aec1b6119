package role

import (
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrBehind says that a leader has had changes that this node lacks, and a silent peer may have them.
var ErrBehind = errdefs.New(errdefs.Unavailable, "TABLES_BEHIND", "this node lacks changes that only a silent peer has")

// checkNotBehind returns ErrBehind where leading would undo changes of an earlier leader. Offsets hold no node back, as
// a peer that responds later still brings them.
func (m *Manager) checkNotBehind() error {
	silent := m.Silent()
	if m.o.Lacks == nil || len(silent) == 0 {
		return nil
	}
	var tables []string
	lacks := m.o.Lacks()
	if lacks.Topics {
		tables = append(tables, "topics")
	}
	if lacks.Groups {
		tables = append(tables, "groups")
	}
	responded := func(peer string) bool { return !slices.Contains(silent, peer) }
	sources := m.o.Peers
	if len(sources) == 0 {
		sources = m.o.OtherSite
	}
	if lacks.Accounts && !slices.ContainsFunc(sources, responded) { // The leader takes them from a peer that responds.
		tables = append(tables, "accounts")
	}
	if len(tables) == 0 {
		return nil
	}
	return ErrBehind.
		WithMsg("this node lacks changes of %s that only a silent peer has", strings.Join(tables, " and ")).
		WithRemedy("start the config sync node %s. If it is lost for good, `tandemctl promote NODE --force` with the "+
			"master's storage gives up these changes", strings.Join(silent, " or "))
}
