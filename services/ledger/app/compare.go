package app

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/check"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

var errFolderBehind = errdefs.New(errdefs.FailedPrecondition, "FOLDER_BEHIND", "another folder has more").
	WithRemedy("recover from that one; to give it up, leave it out of the command")

// readOthers reads the folders to compare with, and changes nothing in them. It leaves out this node's, and empty ones.
func (r *recovery) readOthers(ctx context.Context, dirs []string) ([]*check.Content, error) {
	own, _ := filepath.Abs(r.cfg.StorePath) // without it the folder is compared with itself
	var others []*check.Content
	for _, dir := range dirs {
		if abs, err := filepath.Abs(dir); err == nil && abs == own {
			continue
		}
		found, err := check.Read(ctx, r.fs, dir)
		if errors.Is(err, check.ErrNoFolder) && r.isEmpty(dir) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", dir, err)
		}
		others = append(others, found)
	}
	return others, nil
}

// isEmpty tells the folder of a wiped node from a path that was mistyped.
func (r *recovery) isEmpty(dir string) bool {
	names, err := r.fs.ReadDir(dir)
	if err == nil && len(names) > 0 {
		_, err = r.fs.Stat(filepath.Join(dir, meta.Dir))
	}
	return err == nil
}

// compare says what the folders hold, and what a recovery gives up. It returns the one that has most.
func compare(own *check.Content, others []*check.Content) (report string, most *check.Content, err error) {
	report, most = describe(own), own
	for _, o := range others {
		// A folder from before its group had an id has none.
		if o.Name != "" && o.Name != own.Name ||
			o.Hard.Group.Excludes(own.Hard.Group) && o.Hard.Group.ID != 0 && own.Hard.Group.ID != 0 {
			return "", nil, meta.ErrOwner.With("folder", o.Dir).With("group", o.Name).With("group_id", o.Hard.Group).
				WithRemedy("name only folders of this group")
		}
		report += describe(o)
		if !o.Damaged && o.HasMore(most) {
			most = o
		}
	}
	if len(others) == 0 {
		return report + "No other folder was compared: name them after the flags to see which has most.\n", most, nil
	}
	all, among := append([]*check.Content{own}, others...), ""
	if slices.ContainsFunc(others, func(o *check.Content) bool { return o.Damaged }) {
		among = " of the folders that are not damaged"
	}
	report += fmt.Sprintf("\n%s has most%s.\n%s", most.Dir, among, givenUp(most, all))
	if most != own {
		report += givenUp(own, all)
	}
	return report, most, nil
}

// describe says what one folder holds.
func describe(c *check.Content) string {
	var b strings.Builder
	if c.Name != "" {
		fmt.Fprintf(&b, "%s of group %s in ", c.Self, c.Name)
	}
	g, end := c.Hard.Generation, c.Log.End()
	fmt.Fprintf(&b, "%s, generation %d\n  last entry: term %d, index %d\n  first entry: index %d\n",
		c.Dir, g.Number, end.Term, end.Index, c.Log.Base.Index+1)
	fmt.Fprintf(&b, "  known as committed: up to index %d\n", c.Committed)
	switch {
	case c.Damaged:
		fmt.Fprintf(&b, "  DAMAGED: it had entries up to index %d, and cannot be recovered from; see `ledger check`\n", c.Had)
	case g.Number > 0 && c.Log.Last < g.Shared:
		fmt.Fprintf(&b, "  WARNING: not complete; it was copying a log that is committed up to index %d\n", g.Shared)
	case !c.Hard.Voter:
		b.WriteString("  WARNING: it may not be complete; the node has lost entries, and has not caught up since\n")
	case c.Hard.Founding:
		b.WriteString("  it has no append of this generation, so a folder of the generation before may have more\n")
	}
	return b.String()
}

// givenUp says which entries of the other folders a recovery from one of them gives up.
func givenUp(from *check.Content, all []*check.Content) string {
	var b strings.Builder
	for _, o := range all {
		end, committed := o.Beside(from)
		first, last := max(from.Common(o), o.Log.Base.Index)+1, end.Index
		if o.Damaged {
			last = o.Had
		}
		if o.Log.Base.Index > from.Log.Last || o.Damaged && first > o.Log.Last { // purged or unreadable: not compared
			first = from.Log.Last + 1
		}
		if first <= last {
			fmt.Fprintf(&b, "  the entries %d to %d of %s: %s\n", first, last, o.Dir, committedPart(first, committed))
		}
	}
	if b.Len() == 0 {
		return fmt.Sprintf("A recovery from %s gives up no entry of these folders.\n", from.Dir)
	}
	return fmt.Sprintf("A recovery from %s gives up\n%s", from.Dir, &b)
}

func committedPart(first, committed raft.Index) string {
	if committed < first {
		return "not known as committed, but they may have been acknowledged"
	}
	return fmt.Sprintf("%d of them are known as committed", committed-first+1)
}
