package config

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// maxQueries is how many queries a node takes in one call.
const maxQueries = 128

// QueryAll returns the offsets and the starts for any number of queries, in the order of the queries.
func (o *Offsets) QueryAll(
	ctx context.Context, queries []*configsyncv1.QueryRequest,
) (results []*configsyncv1.QueryResponse, _ error) {
	for batch := range slices.Chunk(queries, maxQueries) {
		var answers []*configsyncv1.QueryResponse
		err := o.c.read(ctx, func(ctx context.Context, n *node, _ ...grpc.CallOption) (err error) {
			answers, err = queryNode(ctx, configsyncv1.NewOffsetServiceClient(n.conn), batch)
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(answers) != len(batch) {
			return nil, fmt.Errorf("the node has answered %d queries with %d results", len(batch), len(answers))
		}
		results = append(results, answers...)
	}
	return results, nil
}

// queryNode sends a batch to one node. A node of 0.5.0 or older gets one call for each query, so that the master
// still answers while only its slaves are upgraded.
func queryNode(
	ctx context.Context, service configsyncv1.OffsetServiceClient, queries []*configsyncv1.QueryRequest,
) ([]*configsyncv1.QueryResponse, error) {
	resp, err := service.QueryBatch(ctx, &configsyncv1.QueryBatchRequest{Queries: queries})
	if errdefs.ClassOf(err) != errdefs.Unimplemented {
		return resp.GetResults(), err
	}
	results := make([]*configsyncv1.QueryResponse, len(queries))
	calls, ctx := errgroup.WithContext(ctx)
	for i, query := range queries {
		calls.Go(func() (err error) {
			results[i], err = service.Query(ctx, query)
			return err
		})
	}
	return results, calls.Wait()
}
