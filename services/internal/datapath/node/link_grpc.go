package node

import (
	"context"
	"errors"
	"io"
	"math"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

type sendGroupsStream = storagev1.SendService_SendGroupsClient

var (
	errStreamEnded = errdefs.New(errdefs.Unavailable, grpcx.ReasonUnreachable,
		grpcx.UnreachableText+"the storage has ended the stream of sends")
	errTooLarge = errdefs.New(errdefs.ResourceExhausted, grpcx.ReasonMessageTooLarge,
		"the send is larger than the storage takes").WithRemedy("send less at a time, or raise the storage's maxMessageSize")
)

// runOverGRPC carries the groups on a stream, and returns why that has ended.
func (l *storageLink) runOverGRPC(ctx context.Context, storages client.Carrier) error {
	stream, maxSize, err := openSendGroupsStream(ctx, storages, l.addr)
	switch class := errdefs.ClassOf(err); {
	case err == nil:
		go l.sendGroups(stream, maxSize)
		err = l.receiveOutcomes(stream)
	// The storage is older, or does not take this proxy for a node. Its put methods then decide on each send.
	case class == errdefs.Unimplemented, class == errdefs.PermissionDenied, class == errdefs.Unauthenticated:
		return errNoSendGroups
	}
	if errors.Is(err, io.EOF) {
		return errStreamEnded
	}
	return err
}

// openSendGroupsStream returns when the storage has said how large a request may be.
func openSendGroupsStream(ctx context.Context, storages client.Carrier, addr string) (sendGroupsStream, int, error) {
	conn, err := storages.Connection(addr)
	if err != nil {
		return nil, 0, err
	}
	// The size of an answer follows from the sends, and the storage bounds those.
	stream, err := storagev1.NewSendServiceClient(conn).SendGroups(ctx, grpc.ForceCodecV2(sendgroup.Codec()),
		grpc.MaxCallSendMsgSize(math.MaxInt32), grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return nil, 0, err
	}
	first, err := stream.Recv()
	return stream, int(first.GetMaxGroupBytes()), err
}

// sendGroups writes to the stream until the link is closed. The reader of the stream learns of any failure.
func (l *storageLink) sendGroups(stream sendGroupsStream, maxSize int) {
	_ = l.forEachSendGroup(func(group []*sendgroup.Send, size int) error {
		frame := sendgroup.NewFrame(group, size)
		if frame.Size() <= maxSize {
			return stream.SendMsg(frame)
		}
		frame.Release() // It would end the stream for all sends.
		for _, s := range group {
			l.deliverOutcomes([]sendgroup.Outcome{{SendNumber: s.Number, Err: errTooLarge.With("max", maxSize)}})
		}
		return nil
	})
	_ = stream.CloseSend()
}

func (l *storageLink) receiveOutcomes(stream sendGroupsStream) error {
	for outcomes := []sendgroup.Outcome(nil); ; clear(outcomes) {
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		if resp.GetClosing() {
			l.close(grpcx.ErrDraining)
		}
		if len(resp.GetOutcomes()) == 0 {
			continue
		}
		if outcomes, err = sendgroup.DecodeOutcomes(outcomes[:0], resp.GetOutcomes()); err != nil {
			return errWrongAnswer.Wrap(err)
		}
		l.deliverOutcomes(outcomes)
	}
}
