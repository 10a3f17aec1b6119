package offset

import (
	"context"
	"fmt"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// maxQueries keeps an answer below 4 MiB for topics of 1,024 queues.
const maxQueries = 128

// QueryBatch implements OffsetService.
func (s *Service) QueryBatch(
	ctx context.Context, req *configsyncv1.QueryBatchRequest,
) (*configsyncv1.QueryBatchResponse, error) {
	if n := len(req.GetQueries()); n == 0 || n > maxQueries {
		return nil, errdefs.Invalid("queries", "has %d queries, but must have 1 to %d", n, maxQueries)
	}
	resp := &configsyncv1.QueryBatchResponse{}
	for i, query := range req.GetQueries() {
		result, err := s.Query(ctx, query)
		if errdefs.ClassOf(err) == errdefs.InvalidArgument {
			err = withFieldPath(fmt.Sprintf("queries[%d]", i), i, err)
		}
		if err != nil {
			return nil, err
		}
		resp.Results = append(resp.Results, result)
	}
	return resp, nil
}
