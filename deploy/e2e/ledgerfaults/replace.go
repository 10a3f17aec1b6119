package ledgerfaults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// replacement removes a member, wipes it, adds it under its old id and promotes it. All members then use the addresses
// of the list in the log, so the faults of links fit less exactly for the rest of the cluster's life.
type replacement struct {
	c     *group
	id    int
	wiped bool
}

// beginReplacing replaces a member as far as the other faults allow. The round's end does the rest.
func (t *torture) beginReplacing(ctx context.Context, id int) {
	r := &replacement{c: t.group, id: id}
	t.replacing.Store(r)
	_ = r.finish(ctx, 3*time.Second) // called again when all is healed
}

func (r *replacement) finish(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	admin, err := ledger.Dial(ledger.Options{
		Addresses: r.c.nodes.Addrs(), TryTimeout: time.Second, Credentials: r.c.ClientOptions().Credentials,
	})
	if err != nil {
		return err
	}
	defer func() { _ = admin.Close() }() // nothing is under way
	for {
		done, err := r.step(ctx, admin)
		if done {
			return nil
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("replace %s: %w", r.c.nodes[r.id].Name, errors.Join(err, ctx.Err()))
		}
	}
}

// step does what the list of members shows to be next.
func (r *replacement) step(ctx context.Context, admin *ledger.Client) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	list, err := admin.Members(ctx)
	if err != nil || list.GetMembersIndex() > list.GetCommittedIndex() {
		return false, err
	}
	n := r.c.nodes[r.id]
	change := &ledger.Change{Id: n.Name, MembersIndex: list.GetMembersIndex()}
	i := slices.IndexFunc(list.GetMembers(), func(p *ledgerv1.MemberProgress) bool {
		return p.GetMember().GetId() == n.Name
	})
	switch {
	case i < 0 && !r.wiped:
		r.wiped = true
		return false, r.c.wipe(r.id)
	case i < 0:
		change.Kind, change.Address = ledger.AddMember, n.Addr
	case !r.wiped:
		change.Kind = ledger.RemoveMember
	case !list.GetMembers()[i].GetMember().GetVoter():
		change.Kind = ledger.PromoteMember
	default:
		return true, nil
	}
	_, err = admin.ChangeMembers(ctx, change)
	if e := errdefs.As(err); e != nil && e.Reason == "NOT_EMPTY" { // a late push of the old membership has reached it
		r.wiped = false
	}
	return false, err
}
