package offset

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/deletion"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// RemoveOffsets implements OffsetService. A removal is a reset to no offset, so that no older copy of the table brings
// the offsets back.
func (s *Service) RemoveOffsets(
	ctx context.Context, req *configsyncv1.RemoveOffsetsRequest,
) (*configsyncv1.RemoveOffsetsResponse, error) {
	if err := entry.ValidateGroupName(req.GetGroup()); err != nil {
		return nil, err
	}
	if _, _, err := s.role.LeadingEpoch(); err != nil {
		return nil, err
	}
	if s.queues != nil {
		s.Coordinator.Forget(req.GetGroup()) // it would commit where the group stands
	}
	var rs []table.Reset
	for key, offsets := range s.tables.AllOffsets("") {
		topic, group, _ := entry.SplitOffsetKey(key)
		if group != req.GetGroup() || deletion.IsMark(topic, group) {
			continue
		}
		for at := range offsets.All() {
			if at.Offset != entry.NoOffset {
				rs = append(rs, table.Reset{Topic: topic, Group: group, Queue: at.Queue, Offset: entry.NoOffset})
			}
		}
	}
	if len(rs) > 0 {
		if _, err := s.reset(ctx, rs); err != nil {
			return nil, err
		}
	}
	return &configsyncv1.RemoveOffsetsResponse{}, nil
}
