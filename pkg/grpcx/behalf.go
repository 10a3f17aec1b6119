package grpcx

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// OnBehalfHeader names the caller for whom a process of the cluster makes a call. Package authz gives it its meaning.
const OnBehalfHeader = "tandem-on-behalf-of-bin"

type behalfKey struct{}

// OnBehalfOf returns a context whose calls have this value in OnBehalfHeader. Unlike metadata in the context, it does
// not end the sharing of streams.
func OnBehalfOf(ctx context.Context, caller string) context.Context {
	return context.WithValue(ctx, behalfKey{}, caller)
}

// withBehalfHeader adds the header to a call, if its context has a value for it.
func withBehalfHeader(ctx context.Context) context.Context {
	if caller, ok := ctx.Value(behalfKey{}).(string); ok {
		return metadata.AppendToOutgoingContext(ctx, OnBehalfHeader, caller)
	}
	return ctx
}
