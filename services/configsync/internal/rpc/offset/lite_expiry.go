package offset

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
)

func isLiteOffset(o *configsyncv1.ConsumerOffset) bool { return table.IsLiteTopicQueue(o.GetTopic()) }

// withExpiryPaused calls write, which checks offsets at the storage and then writes them. With isLite, no expiry comes
// between the two, as the offsets would then hide the first messages that the lite topic gets after its expiry. write
// is no closure, so that other topics pay no allocation.
func withExpiryPaused[Request, Result any](
	ctx context.Context, s *Service, isLite bool, write func(*Service, context.Context, Request) (Result, error),
	req Request,
) (Result, error) {
	if !isLite || s.queues == nil {
		return write(s, ctx, req)
	}
	var result Result
	err := s.Coordinator.WithExpiriesPaused(ctx, func() (err error) {
		result, err = write(s, ctx, req)
		return err
	})
	return result, err
}
