package role

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrBehind says that a leader has had changes that this node lacks, and a silent peer may have them.
var ErrBehind = errdefs.New(errdefs.Unavailable, "TABLES_BEHIND", "this node lacks changes that only a silent peer has")

// checkNotBehind returns ErrBehind where leading would undo changes of an earlier leader. Offsets hold no node back, as
// a peer that responds later still brings them.
func (m *Manager) checkNotBehind() error {
	silent := m.silent()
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
	if lacks.Accounts && len(silent) == len(m.o.Peers) { // from a peer that responds, the leader takes them by itself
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
