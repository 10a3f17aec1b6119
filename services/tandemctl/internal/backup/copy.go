package backup

import (
	"cmp"
	"context"
	"errors"
	"io"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// logCopy copies the log of a backup, and notes its damage in the manifest.
type logCopy struct {
	Source

	m      *Manifest
	master *client.NodeStatus // when the backup began
}

// file copies the file that begins at a log offset.
func (l logCopy) file(ctx context.Context, start int64, w io.Writer) error {
	accepted, reported := int64(-1), false
	c := l.m.checker(start, w, func(offset int64) bool { return offset == accepted })
	for c.at < c.end {
		err := c.readFrom(ctx, l.Log, c.end)
		unreadable := errdefs.ClassOf(err) == errdefs.DataLoss
		if c.outErr != nil || !unreadable && !errors.Is(err, errBadRecord) {
			return cmp.Or(c.outErr, err)
		}
		if err := l.unchanged(ctx, l.Log, l.m.End); err != nil { // A truncation is no damage.
			return err
		}
		if !reported {
			l.reportDamage(ctx, start, c.end)
			reported = true
		}
		damaged := c.at
		switch failure := l.fromOthers(ctx, c); {
		case failure != nil:
			return failure
		case c.at > damaged:
			l.m.Replaced.add(damaged)
		case unreadable:
			return err
		case !l.AllowDamage:
			return ErrLogDamaged.With("offset", damaged)
		default:
			accepted = damaged
			l.m.Damaged.add(damaged)
		}
	}
	return nil
}

// readFrom continues the file with the bytes of a node, up to a log offset.
func (c *recordChecker) readFrom(ctx context.Context, node Storage, to int64) error {
	c.pending = c.pending[:0]
	_, err := node.Range(ctx, c.at, to, c)
	return err
}

// fromOthers continues the file from the first other node that has a sound record at its place, as far as it can.
func (l logCopy) fromOthers(ctx context.Context, c *recordChecker) error {
	from := c.at
	for _, node := range l.Others {
		status, err := node.Status(ctx)
		to := min(c.end, status.GetWatermarks().GetDispatchedOffset())
		if err != nil || to <= from || !sameHistory(l.master, status, to) {
			continue
		}
		_ = c.readFrom(ctx, node, to) // The records before a failure count.
		if c.at > from {
			return cmp.Or(c.outErr, l.unchanged(ctx, node, c.at))
		}
	}
	return ctx.Err()
}

// reportDamage has the node scrub a file, so that its status and its alert show the damage. The backup does not depend
// on that, and names the damage itself.
func (l logCopy) reportDamage(ctx context.Context, from, to int64) {
	ignore := func(*storagev1.ScrubResponse) error { return nil }
	_ = l.Log.Scrub(ctx, &storagev1.ScrubRequest{FromOffset: from, ToOffset: to}, ignore)
}

// unchanged checks that a node still has the master's log up to an offset.
func (l logCopy) unchanged(ctx context.Context, node Storage, end int64) error {
	status, err := node.Status(ctx)
	if err == nil && !sameHistory(l.master, status, end) {
		return ErrOvertaken.WithMsg("a change of the master has truncated the log during the backup")
	}
	return err
}
