package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/human"
)

func (a *app) configStatusCommand() *cobra.Command {
	return statusCommand(&cobra.Command{
		Short: "Show the role and the tables of each config sync node, and why a table is not in sync",
		Example: "  tandemctl config status --addr 127.0.0.1:10921,127.0.0.1:20921\n" +
			"  tandemctl config status -w",
	}, func(ctx context.Context, every time.Duration) error {
		return a.withCluster(ctx, func(cluster *admin.Cluster) error {
			return a.withConfigAt(a.addressesOf(cluster, configSyncsOf), func(c *config.Client) error {
				return nodes[*config.NodeStatus]{app: a, ask: asking(c), draw: page.config}.run(ctx, every)
			})
		})
	})
}

func (p page) config(n diagnosis.ConfigSync) {
	if !answered(p, n) {
		return
	}
	s := n.Status
	role := "slave"
	switch {
	case s.GetOpen():
		role = fmt.Sprintf("master, writable, epoch %d", s.GetEpoch())
	case s.GetMaster():
		role = "master, changes refused"
	case s.GetMasterAddress() != "":
		role += fmt.Sprintf(" of %s, epoch %d", s.GetMasterAddress(), s.GetEpoch())
	}
	sayf(p.w, "%s  %s/%d  %s  (cluster %s, %s)\n", n.Addr, s.GetBrokerName(), s.GetNodeId(), role, s.GetCluster(), p.build(s.GetVersion(), s.GetStartedAt()))
	p.certificates("", s.GetExpiringCertificates())
	if r := s.GetReason(); r != "" && r != "SLAVE" { // that a slave takes no changes is no news
		p.reason(r, s.GetRemedy())
	}
	if standIn := s.GetStandIn(); standIn != nil {
		f := diagnosis.StandIn("this slave", standIn.GetSince(), p.now)
		p.reason(f.Reason, f.Remedy)
	}
	if s.GetStorageError() != "" {
		p.reason("its storage "+s.GetStorageAddress()+": "+s.GetStorageError(), "")
	}
	if len(s.GetPeersUnheard()) > 0 {
		p.reason("no answer yet in this epoch: "+strings.Join(s.GetPeersUnheard(), ", "),
			"the master fetches their newer offsets when they answer")
	}
	if len(s.GetMixedGroups()) > 0 {
		p.reason("sharing members and consumers that commit offsets get the same messages in: "+
			strings.Join(s.GetMixedGroups(), ", "),
			"give each kind of consumer its own consumer group")
	}
	p.tables(s)
	if s.GetOpen() {
		sayf(p.w, "  %s watched by slaves, %s with commits that are not on disk yet\n", human.Plural(int(s.GetWatchers()), "table"), human.Plural(int(s.GetUnsavedCommits()), "queue"))
	}
}

// tables is where a node stands with each of them, and below it what went wrong.
func (p page) tables(s *config.NodeStatus) {
	var rows [][]string
	for _, k := range s.GetKinds() {
		v := k.GetVersion()
		rows = append(rows, []string{
			human.Table(k.GetKind()), syncName(k.GetState()), itoa(v.GetEntries()), versionText(v.GetDataVersion()), fmt.Sprintf("%016x", v.GetSum()),
			p.last(k), human.Ago(p.now, k.GetSavedAt().AsTime()),
		})
	}
	p.rows([]string{"TABLE", "STATE", "ENTRIES", "VERSION", "SUM", "LAST ROUND", "FILE SAVED"}, rows...)
	for _, same := range alike(s.GetKinds(), failureOf) {
		p.reason(tableNames(same)+": "+failureOf(same[0]), same[0].GetRemedy())
	}
	for _, same := range alike(s.GetKinds(), refusedOf) {
		say(p.w, wrap("  refused since the start, ", tableNames(same)+": "+refusedOf(same[0]), p.width))
	}
}

// alike groups the tables that have the same text, and leaves out the tables that have none.
func alike(kinds []*config.KindStatus, text func(*config.KindStatus) string) (groups [][]*config.KindStatus) {
	for _, k := range kinds {
		if i := slices.IndexFunc(groups, func(g []*config.KindStatus) bool { return text(g[0]) == text(k) }); i >= 0 {
			groups[i] = append(groups[i], k)
		} else if text(k) != "" {
			groups = append(groups, []*config.KindStatus{k})
		}
	}
	return groups
}

func tableNames(kinds []*config.KindStatus) string {
	var names []string
	for _, k := range kinds {
		names = append(names, human.Table(k.GetKind()))
	}
	return strings.Join(names, ", ")
}

// failureOf is why a table is not in sync, without the remedy.
func failureOf(k *config.KindStatus) string {
	return strings.TrimSuffix(k.GetLastError(), "; "+k.GetRemedy())
}

// refusedOf is what a node has refused of a table that is not in sync, by reason.
func refusedOf(k *config.KindStatus) string {
	if failureOf(k) == "" {
		return ""
	}
	var refused []string
	for _, reason := range slices.Sorted(maps.Keys(k.GetRefused())) {
		refused = append(refused, fmt.Sprintf("%s %d", reason, k.GetRefused()[reason]))
	}
	return strings.Join(refused, ", ")
}

// last is a slave's last round of a table that went well.
func (p page) last(k *config.KindStatus) string {
	if k.GetState() == configsyncv1.SyncState_SYNC_STATE_LEADING {
		return "-"
	}
	return human.Ago(p.now, k.GetLastSuccess().AsTime())
}

// versionText writes a version as state version and counter.
func versionText(v *config.Version) string {
	if v == nil {
		return "-"
	}
	return fmt.Sprintf("%d.%d", v.GetStateVersion(), v.GetCounter())
}

// syncName writes a state as words.
func syncName(s configsyncv1.SyncState) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(s.String(), "SYNC_STATE_"), "_", " "))
}
