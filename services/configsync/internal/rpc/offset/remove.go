package offset

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// RemoveOffsets implements OffsetService.
func (s *Service) RemoveOffsets(
	ctx context.Context, req *configsyncv1.RemoveOffsetsRequest,
) (*configsyncv1.RemoveOffsetsResponse, error) {
	if err := entry.ValidateGroupName(req.GetGroup()); err != nil {
		return nil, err
	}
	if _, _, err := s.role.LeadingEpoch(); err != nil {
		return nil, err
	}
	remove := func() error { return s.removeOffsets(ctx, req.GetGroup()) }
	if err := s.Replica.Apply(ctx, replica.OffsetRemoval, remove); err != nil {
		return nil, err
	}
	return &configsyncv1.RemoveOffsetsResponse{}, nil
}

func (s *Service) removeOffsets(ctx context.Context, group string) error {
	if s.queues != nil {
		s.Coordinator.Forget(group) // The coordinator would commit where the group stands.
	}
	if err := s.deletions.DropRetries(ctx, group); err != nil {
		return err
	}
	rs, err := s.deletions.OffsetRemovals(ctx, group)
	if err == nil && len(rs) > 0 {
		_, err = s.reset(ctx, rs)
	}
	if err == nil && s.queues != nil {
		s.Coordinator.OffsetsRemoved(rs)
	}
	return err
}
