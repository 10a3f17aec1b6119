package interop

import (
	"context"
	"crypto/sha1"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// purgeBefore lies in the middle of a file.
	purgeBefore = 300
	// membersChannel marks an entry that lists the members.
	membersChannel = 0x54444D03
)

// purgedAndChanged has DLedger read the folders of a group that was purged, and whose n2 was added after that.
func purgedAndChanged(ctx context.Context, d *dledger) {
	g := d.group(filepath.Join(d.dir, "purged"))
	g.tool("bootstrap")
	g.start(ctx)
	g.load(ctx, tandemEntries)
	g.purgeAndReplace(ctx)
	g.even(ctx)
	want := g.entries(ctx)
	g.stop(ctx)
	for _, m := range g.members {
		got := d.run(ctx, "read", g.folder, m.Name)
		must.Dof(begins(want, asTandemShows(got)), "DLedger, on the purged folder of %s", m.Name)
	}
	d.say("Tandem purged before entry %d and replaced n2; DLedger reads the other %d on all three", purgeBefore, len(want))
}

// asTandemShows drops the purged entries that DLedger finds in the first file, and turns lists of members into no-ops.
func asTandemShows(lines []string) []string {
	first := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, fmt.Sprint(purgeBefore, "\t")) })
	lines = lines[max(0, first):]
	for i, line := range lines {
		if f := strings.Split(line, "\t"); len(f) > 2 && f[2] == fmt.Sprint(membersChannel) {
			lines[i] = fmt.Sprintf("%s\t%s\t%d\t0\t%x", f[0], f[1], noOpChannel, sha1.Sum(nil))
		}
	}
	return lines
}

// purgeAndReplace removes n2, purges, and adds n2 again with an empty folder.
func (g *group) purgeAndReplace(ctx context.Context) {
	const last = members - 1
	m := g.members[last]
	g.change(ctx, ledger.RemoveMember, m.Name, "")
	stop(ctx, g.nodes[last])
	must.Do(os.RemoveAll(m.Dir))
	await(ctx, "the purge", func() bool {
		done := must.Get(g.client.Purge(ctx, purgeBefore))
		return done.GetFirstIndex() == purgeBefore
	})
	g.startNode(last)
	g.change(ctx, ledger.AddMember, m.Name, m.Addr)
	g.change(ctx, ledger.PromoteMember, m.Name, "")
}

// change makes a change of members as soon as the nodes are ready for it.
func (g *group) change(ctx context.Context, kind ledgerv1.ChangeKind, id, address string) {
	await(ctx, fmt.Sprint(kind, " of ", id), func() bool {
		list := must.Get(g.client.Members(ctx))
		change := &ledger.Change{Kind: kind, Id: id, Address: address, MembersIndex: list.GetMembersIndex()}
		_, err := g.client.ChangeMembers(ctx, change)
		if slices.Contains([]string{"MEMBER_UNREACHABLE", "MEMBER_BEHIND", "NO_MAJORITY"}, errdefs.ReasonOf(err)) {
			return false
		}
		must.Do(err)
		return true
	})
}
