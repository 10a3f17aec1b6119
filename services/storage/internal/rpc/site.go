package rpc

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// ChangeSite implements StorageAdminService.
func (s *Admin) ChangeSite(
	ctx context.Context, req *storagev1.ChangeSiteRequest,
) (_ *storagev1.ChangeSiteResponse, err error) {
	var done mastership.SiteChangeResult
	switch req.GetAction() {
	case storagev1.SiteAction_SITE_ACTION_SWITCH:
		done, err = s.Sites.Switch(ctx)
	case storagev1.SiteAction_SITE_ACTION_REJOIN:
		done, err = s.Sites.Rejoin(ctx)
	case storagev1.SiteAction_SITE_ACTION_UNFENCE:
		done, err = s.Sites.Unfence(ctx, req.GetDepose())
		if err == nil && !done.Unchanged && s.GiveUpTables != nil { // Only the standby may have the committed tables.
			s.GiveUpTables(done.Epoch, false)
		}
	default:
		err = errdefs.Invalid("action", "%v is no action", req.GetAction())
	}
	if err != nil {
		return nil, err
	}
	return &storagev1.ChangeSiteResponse{Master: done.Master, Generation: done.Generation, Unchanged: done.Unchanged}, nil
}

func siteNoteToWire(n epoch.SiteReport) *storagev1.SiteNote {
	if n.Address == "" {
		return nil
	}
	return &storagev1.SiteNote{
		Address: n.Address, LogId: n.LogID, Crosses: n.ToOtherSite, Obstacle: n.CopyObstacle, Archives: n.HasArchive,
		Generation: n.Generation, Elsewhere: n.Elsewhere, Joined: n.Joined,
		SwitchEpochId: n.SwitchEpochID, SwitchOffset: n.SwitchEnd,
	}
}

func siteNoteFromWire(n *storagev1.SiteNote) epoch.SiteReport {
	return epoch.SiteReport{
		Site:    epoch.Site{Generation: n.GetGeneration(), Elsewhere: n.GetElsewhere(), Joined: n.GetJoined()},
		Address: n.GetAddress(), LogID: n.GetLogId(), ToOtherSite: n.GetCrosses(),
		CopyObstacle: n.GetObstacle(), HasArchive: n.GetArchives(),
		SwitchEpochID: n.GetSwitchEpochId(), SwitchEnd: n.GetSwitchOffset(),
	}
}
