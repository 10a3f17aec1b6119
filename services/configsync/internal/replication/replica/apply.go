package replica

import (
	"context"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Apply calls save, which makes an operator's change, and then Await. It also waits if save finds the change done
// already, and returns that error of save only once the table is confirmed. A nil Replica only calls save.
//
// ErrNotConfirmed gets two further metadata, by which a client completes the change at the next leader. "made" says
// whether this call has made the change, and "leads" says whether this node still leads.
func (r *Replica) Apply(ctx context.Context, change Change, save func() error) error {
	if r == nil {
		return save()
	}
	_, over, _ := r.o.LeadingEpoch() // If the node does not lead, save says so.
	err := save()
	if err != nil && !change.isAlreadyDone(err) || r.waitOf(change).quorum == noPeer {
		return err
	}
	unconfirmed := errdefs.As(r.Await(ctx, change))
	if unconfirmed == nil && syncx.IsClosed(over) { // Await may have confirmed the tables of a later epoch.
		unconfirmed = notConfirmedBy(r.o.Peers)
	}
	if unconfirmed == nil {
		return err
	}
	_, _, follows := r.o.LeadingEpoch()
	return unconfirmed.With("made", err == nil).With("leads", follows == nil && !syncx.IsClosed(over))
}
