package client

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// SiteChanged says what came of a ChangeSite.
type SiteChanged = storagev1.ChangeSiteResponse

// ChangeSite moves the master between a broker group's nodes and its standby, or ends a fence. Call it at a node of
// the site that does not serve, and give ctx half a minute. It can be repeated. See ChangeSiteRequest for depose.
func (a *Admin) ChangeSite(ctx context.Context, action storagev1.SiteAction, depose bool) (*SiteChanged, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.ChangeSite(ctx, &storagev1.ChangeSiteRequest{Action: action, Depose: depose})
	return resp, nodes.Explain(err, a.n.Addr)
}

// Depose is a forced Promote that a standby carries out although it reaches a master that takes sends.
func (a *Admin) Depose(ctx context.Context) (*Promoted, error) {
	ctx, cancel := a.c.bounded(ctx)
	defer cancel()
	resp, err := a.n.Admin.Promote(ctx, &storagev1.PromoteRequest{Force: true, Depose: true})
	return resp, nodes.Explain(err, a.n.Addr)
}
