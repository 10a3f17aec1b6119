package main

import (
	"context"
	"crypto/sha1" //nolint:gosec // what peer/Ledger.java prints
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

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
func purgedAndChanged(ctx context.Context, d *dledger) error {
	g := d.group(filepath.Join(d.dir, "purged"))
	if err := g.tool("bootstrap"); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{
		g.start, func(ctx context.Context) error { return g.load(ctx, tandemEntries) }, g.purgeAndReplace, g.even,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	want, err := g.entries(ctx)
	if err = errors.Join(err, g.stop(ctx)); err != nil {
		return err
	}
	for _, m := range g.members {
		got, err := d.run(ctx, "read", g.folder, m.Name)
		if err == nil {
			err = begins(want, asTandemShows(got))
		}
		if err != nil {
			return fmt.Errorf("DLedger, on the purged folder of %s: %w", m.Name, err)
		}
	}
	d.say("Tandem purged before entry %d and replaced n2; DLedger reads the other %d on all three", purgeBefore, len(want))
	return nil
}

// asTandemShows drops the purged entries that DLedger finds in the first file, and turns lists of members into no-ops.
func asTandemShows(lines []string) []string {
	first := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, fmt.Sprint(purgeBefore, "\t")) })
	lines = lines[max(0, first):]
	for i, line := range lines {
		if f := strings.Split(line, "\t"); len(f) > 2 && f[2] == fmt.Sprint(membersChannel) {
			lines[i] = fmt.Sprintf("%s\t%s\t%d\t0\t%x", f[0], f[1], noOpChannel, sha1.Sum(nil)) //nolint:gosec // see above
		}
	}
	return lines
}

// purgeAndReplace removes n2, purges, and adds n2 again with an empty folder.
func (g *group) purgeAndReplace(ctx context.Context) error {
	const last = members - 1
	m := g.members[last]
	if err := g.change(ctx, ledger.RemoveMember, m.Name, ""); err != nil {
		return err
	}
	if err := errors.Join(g.nodes[last].Stop(ctx), os.RemoveAll(m.Dir)); err != nil {
		return err
	}
	err := await(ctx, "the purge", func() (bool, error) {
		done, err := g.client.Purge(ctx, purgeBefore)
		return done.GetFirstIndex() == purgeBefore, err
	})
	if err == nil {
		err = g.startNode(last)
	}
	if err == nil {
		err = g.change(ctx, ledger.AddMember, m.Name, m.Addr)
	}
	if err == nil {
		err = g.change(ctx, ledger.PromoteMember, m.Name, "")
	}
	return err
}

// change makes a change of members as soon as the nodes are ready for it.
func (g *group) change(ctx context.Context, kind ledgerv1.ChangeKind, id, address string) error {
	return await(ctx, fmt.Sprint(kind, " of ", id), func() (bool, error) {
		list, err := g.client.Members(ctx)
		if err != nil {
			return false, err
		}
		change := &ledger.Change{Kind: kind, Id: id, Address: address, MembersIndex: list.GetMembersIndex()}
		_, err = g.client.ChangeMembers(ctx, change)
		if slices.Contains([]string{"MEMBER_UNREACHABLE", "MEMBER_BEHIND", "NO_MAJORITY"}, errdefs.ReasonOf(err)) {
			return false, nil
		}
		return err == nil, err
	})
}
