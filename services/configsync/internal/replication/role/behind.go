package role

import (
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/metadata/tableversion"
)

// ErrBehind says that a leader has had changes that this node lacks, and a silent peer may have them.
var ErrBehind = errdefs.New(errdefs.Unavailable, "TABLES_BEHIND", "this node lacks changes that only a silent peer has")

// checkNotBehind returns ErrBehind where leading would undo changes of an earlier leader. Commits hold no node back, as
// a peer that responds later still brings them. pulled are the peers' offsets, which the node is about to adopt.
func (m *Manager) checkNotBehind(pulled []peerOffsets) error {
	silent := m.SilentPeers()
	if m.opts.OutdatedTables == nil || len(silent) == 0 {
		return nil
	}
	var tables []string
	lacks := m.opts.OutdatedTables()
	if lacks.Topics {
		tables = append(tables, "topics")
	}
	if lacks.Groups {
		tables = append(tables, "groups")
	}
	bringsOffsets := func(p peerOffsets) bool {
		v, committed := p.table.Version(), m.roleSource.Role().CommittedVersions
		return p.table.Kind() == entry.ConsumerOffsets &&
			tableversion.CoversOperatorOffsets(v.Epoch, v.Counter, committed)
	}
	if lacks.ConfirmedOffsets && !slices.ContainsFunc(pulled, bringsOffsets) {
		tables = append(tables, "offsets")
	}
	responded := func(peer string) bool { return !slices.Contains(silent, peer) }
	sources := m.opts.Peers
	if len(sources) == 0 {
		sources = m.opts.OtherSiteNodes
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
