package consume

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
)

// RemoteLookup calls a method of a storage with an option.
type RemoteLookup func(storagev1.MessageServiceClient, grpc.CallOption) (proto.Message, error)

// LookUp implements Client.
func (c consumeClient) LookUp(
	ctx context.Context, by *coordinator.Serving, request proto.Message, remote RemoteLookup,
) (reply proto.Message, _ error) {
	inProcess := func(addr string) func(context.Context) error {
		storage := storageAt(c.network, addr)
		if storage == nil {
			return nil
		}
		return func(ctx context.Context) (err error) {
			reply, err = storage.LookUp(ctx, request)
			return err
		}
	}
	err := c.CallStorage(ctx, by, inProcess, func(m storagev1.MessageServiceClient) (err error) {
		reply, err = remote(m, lane.AsNode{})
		return err
	})
	return reply, err
}
