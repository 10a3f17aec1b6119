package client

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// SiteChanged is the result of Admin.ChangeSite.
type SiteChanged = storagev1.ChangeSiteResponse

// ChangeSite is for a broker group that has two sites: its regular nodes, and a standby that keeps a copy elsewhere for
// disaster recovery. Normally only one site serves clients at a time. Depending on action, ChangeSite moves the master
// to this node's site, or brings back a site that was fenced (shut out) when the other site took over.
// storagev1.SiteAction describes the actions. depose allows SITE_ACTION_UNFENCE even though the standby still accepts
// writes.
//
// Call ChangeSite at a node of the site that does not have the master, and give ctx a deadline of about 30 seconds. It
// is safe to repeat the call.
func (a *Admin) ChangeSite(ctx context.Context, action storagev1.SiteAction, depose bool) (*SiteChanged, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.ChangeSite(ctx, &storagev1.ChangeSiteRequest{Action: action, Depose: depose})
	return resp, nodes.Explain(err, a.n.Addr)
}

// Depose makes a standby, the node that keeps a copy at another site, the master by force. Unlike Promote, it does so
// even if the standby can still reach a master that accepts writes. That master then stops accepting them. As with a
// forced Promote, messages can be lost.
func (a *Admin) Depose(ctx context.Context) (*Promoted, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.Promote(ctx, &storagev1.PromoteRequest{Force: true, Depose: true})
	return resp, nodes.Explain(err, a.n.Addr)
}
