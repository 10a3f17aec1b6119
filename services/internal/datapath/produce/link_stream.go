package produce

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

type sendGroupsStream = storagev1.SendService_SendGroupsClient

var (
	errStreamEnded = errdefs.New(errdefs.Unavailable, grpcx.ReasonUnreachable,
		grpcx.UnreachableText+"the storage has ended the stream of sends")
	errTooLarge = errdefs.New(errdefs.ResourceExhausted, grpcx.ReasonMessageTooLarge,
		"the send is larger than the storage takes").WithRemedy("send less at a time, or raise the storage's maxMessageSize")
)

// requestOverhead is what a request takes beside its group, in bytes.
const requestOverhead = 6

// runOverStream carries the groups on a call of SendGroups, which may move to a lane. It returns why that has ended.
func (l *storageLink) runOverStream(ctx context.Context, storages client.Carrier) error {
	shortcut := new(lane.Shortcut)
	stream, first, err := openSendGroupsStream(ctx, storages, l.addr, shortcut)
	if err == nil {
		go l.sendGroups(stream, shortcut, first)
		err = l.receiveOutcomes(stream)
	}
	if errors.Is(err, io.EOF) {
		return errStreamEnded
	}
	return err
}

// openSendGroupsStream also returns the first response, in which the storage says what it takes.
func openSendGroupsStream(
	ctx context.Context, storages client.Carrier, addr string, shortcut *lane.Shortcut,
) (sendGroupsStream, *storagev1.SendGroupsResponse, error) {
	conn, err := storages.Connection(addr)
	if err != nil {
		return nil, nil, err
	}
	// The size of an answer follows from the sends, and the storage bounds those.
	stream, err := storagev1.NewSendServiceClient(conn).SendGroups(ctx, shortcut,
		grpc.MaxCallSendMsgSize(math.MaxInt32), grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return nil, nil, err
	}
	first, err := stream.Recv()
	return stream, first, err
}

// sendGroups writes to the stream until the link is closed. The reader of the stream learns of any failure.
func (l *storageLink) sendGroups(stream sendGroupsStream, shortcut *lane.Shortcut, first *storagev1.SendGroupsResponse) {
	var buffer *[]byte // The link's lock carrying guards it.
	encode := func(group []*sendgroup.Send, size int) []byte {
		buffer = mem.DefaultBufferPool().Get(size)
		*buffer = sendgroup.AppendGroup((*buffer)[:0], group, time.Now())
		return l.refuseIfTooLarge(group, *buffer, int(first.GetMaxGroupBytes()))
	}
	takeAndEncode := func() []byte { return encode(l.takeSendGroup(nil)) }
	l.carryAtOnce.Store(new(func() bool {
		if !shortcut.TrySend(takeAndEncode) {
			return false
		}
		mem.DefaultBufferPool().Put(buffer)
		return true
	}))
	_ = l.forEachSendGroup(func(group []*sendgroup.Send, size int) (err error) {
		if encoded := encode(group, size); encoded != nil {
			err = stream.Send(&storagev1.SendGroupsRequest{Group: encoded})
		}
		mem.DefaultBufferPool().Put(buffer)
		return err
	})
	_ = stream.CloseSend()
}

// refuseIfTooLarge returns nil for a group that is empty, or that would end the stream for all sends.
func (l *storageLink) refuseIfTooLarge(group []*sendgroup.Send, encoded []byte, maxSize int) []byte {
	if len(group) > 0 && len(encoded)+requestOverhead <= maxSize {
		return encoded
	}
	for _, s := range group {
		l.deliverOutcomes([]sendgroup.Outcome{{SendNumber: s.Number, Err: errTooLarge.With("max", maxSize)}})
	}
	return nil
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
		for i := range outcomes {
			outcomes[i].Timing = resp.GetTiming()
		}
		l.deliverOutcomes(outcomes)
	}
}
