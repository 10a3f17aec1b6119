package grpcx

import (
	"context"

	"google.golang.org/grpc/metadata"
)

const forMasterKey = "tandem-for-master"

// ForMaster marks the reads of a context as meant for the master. A config sync node that is none refuses them with
// NOT_MASTER.
func ForMaster(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, forMasterKey, "true")
}

// IsForMaster reports whether the caller of a handler has used ForMaster.
func IsForMaster(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, forMasterKey)) > 0
}
