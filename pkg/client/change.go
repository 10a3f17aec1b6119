package client

import (
	"context"
	"io"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/client/internal/watchdog"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// These types describe a change of the master, and the data that such a change removes from a node's log.
type (
	// Promoted is the result of Admin.Promote and Admin.Depose.
	Promoted = storagev1.PromoteResponse
	// Demoted is the result of Admin.Demote.
	Demoted = storagev1.DemoteResponse
	// Rollback describes a range of the commit log that a node has truncated in order to follow a new master. The node
	// keeps a copy of the range in its folder rollback/.
	Rollback = storagev1.Rollback
	// RollbackGap is a part of a Rollback that holds no complete record, and so cannot be read as a message.
	RollbackGap = storagev1.RollbackGap
)

// FindMaster returns the address of the master that currently accepts writes. It looks among the client's addresses,
// and among the masters that the slaves at these addresses follow.
func (c *Client) FindMaster(ctx context.Context) (string, error) {
	n, err := c.nodes.WritableMaster(ctx)
	if err != nil {
		return "", err
	}
	return n.Addr, nil
}

// Promote makes the node the master of its broker group, so that it accepts writes. It can take a while, so give ctx a
// deadline of about 30 seconds.
//
// After an error with the reason NOT_PROMOTED or BEHIND_MASTER, nothing has changed. After PROMOTION_HALF_WAY, the
// broker group refuses puts, and the node keeps trying to finish the promotion by itself.
//
// With force, the node is promoted even if other nodes have messages that it lacks, and those messages can be lost.
// storagev1.PromoteRequest has the details.
func (a *Admin) Promote(ctx context.Context, force bool) (*Promoted, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.Promote(ctx, &storagev1.PromoteRequest{Force: force})
	return resp, nodes.Explain(err, a.n.Addr)
}

// Demote makes the node a slave. With automatic failover, another node takes over if one can. Without it, the broker
// group has no master until you promote a node.
func (a *Admin) Demote(ctx context.Context) (*Demoted, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.Demote(ctx, &storagev1.DemoteRequest{})
	return resp, nodes.Explain(err, a.n.Addr)
}

// Rollbacks lists the ranges that the node has truncated from its commit log and keeps a copy of. ReadRollback and
// CopyRollback take the name of such a range.
func (a *Admin) Rollbacks(ctx context.Context) ([]*Rollback, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.ListRollbacks(ctx, &storagev1.ListRollbacksRequest{})
	return resp.GetRollbacks(), nodes.Explain(err, a.n.Addr)
}

// ReadRollback reads the truncated range with the given name in the order of the log. It calls message for each
// message, and gap for each part that holds no complete record. It stops at the first error of either function.
func (a *Admin) ReadRollback(ctx context.Context, name string, message func(*StoredMessage) error, gap func(*RollbackGap) error) error {
	return a.readRollback(ctx, &storagev1.ReadRollbackRequest{Name: name}, func(resp *storagev1.ReadRollbackResponse) error {
		gaps := resp.GetGaps()
		for _, m := range resp.GetMessages() {
			for len(gaps) > 0 && gaps[0].GetFromOffset() < m.GetOffset() {
				if err := gap(gaps[0]); err != nil {
					return err
				}
				gaps = gaps[1:]
			}
			if err := message(m); err != nil {
				return err
			}
		}
		for _, g := range gaps {
			if err := gap(g); err != nil {
				return err
			}
		}
		return nil
	})
}

// CopyRollback copies the raw bytes of the truncated range with the given name to w. It returns the number of bytes
// written.
func (a *Admin) CopyRollback(ctx context.Context, name string, w io.Writer) (written int64, err error) {
	next := int64(-1)
	err = a.readRollback(ctx, &storagev1.ReadRollbackRequest{Name: name, Raw: true}, func(resp *storagev1.ReadRollbackResponse) error {
		if next >= 0 && resp.GetOffset() != next {
			return errdefs.New(errdefs.DataLoss, "ROLLBACK_INCOMPLETE",
				"bytes are missing in the middle of the node's copy of the truncated range").
				With("want", next).With("got", resp.GetOffset()).With("address", a.n.Addr)
		}
		n, err := w.Write(resp.GetData())
		written, next = written+int64(n), resp.GetOffset()+int64(n)
		return err
	})
	return written, err
}

func (a *Admin) readRollback(ctx context.Context, req *storagev1.ReadRollbackRequest, f func(*storagev1.ReadRollbackResponse) error) error {
	return watchdog.Receive(ctx, a.c.o.Timeout, ErrStalled, a.n.Addr, a.n.Admin.ReadRollback, req, f)
}
