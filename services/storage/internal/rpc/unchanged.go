package rpc

import (
	"context"
	"encoding/binary"
	"hash/fnv"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// This file keeps what the caller already has out of statuses and heartbeats. Package statusdelta restores a status.

// omitKnownEpochs returns the epochs, or nil if they have the known digest. The returned digest is never 0. It covers
// every entry, as empty epochs are dropped from a history.
func omitKnownEpochs(all []*storagev1.Epoch, known uint64) (_ []*storagev1.Epoch, digest uint64) {
	sum := fnv.New64a()
	var entry []byte
	for _, e := range all {
		entry = binary.AppendVarint(entry[:0], e.GetEpoch())
		entry = binary.AppendVarint(entry, e.GetStartOffset())
		entry = binary.BigEndian.AppendUint64(entry, e.GetId())
		_, _ = sum.Write(entry) // It cannot fail.
	}
	if digest = max(sum.Sum64(), 1); digest == known {
		return nil, digest
	}
	return all, digest
}

// statusEncoder makes the answers of one WatchStatus.
type statusEncoder struct {
	knownEpochsDigest *uint64 // It is nil if the caller needs the epochs in each status.
	onlyChanges       bool
	previous          *storagev1.StatusResponse
}

// encode changes and keeps status.
func (e *statusEncoder) encode(status *storagev1.StatusResponse) *storagev1.WatchStatusResponse {
	if e.knownEpochsDigest != nil {
		status.Epochs, status.EpochsDigest = omitKnownEpochs(status.GetEpochs(), *e.knownEpochsDigest)
		e.knownEpochsDigest = new(status.GetEpochsDigest())
	}
	if !e.onlyChanges {
		return &storagev1.WatchStatusResponse{Status: status}
	}
	resp := &storagev1.WatchStatusResponse{Status: &storagev1.StatusResponse{}}
	previous, changes := e.previous.ProtoReflect(), resp.GetStatus().ProtoReflect()
	for field, value := range status.ProtoReflect().Range {
		if previous.Has(field) && value.Equal(previous.Get(field)) {
			resp.UnchangedFields = append(resp.UnchangedFields, int32(field.Number()))
		} else {
			changes.Set(field, value)
		}
	}
	e.previous = status
	return resp
}

// knownEpochs is the history in a peer's answer. It is never changed.
type knownEpochs struct {
	digest uint64
	epochs []*storagev1.Epoch
}

// promiseWithKnownEpochs calls Promise, and restores the epochs if the peer has left them out.
func (p *Peers) promiseWithKnownEpochs(
	ctx context.Context, addr string, conn *grpc.ClientConn, req *storagev1.PromiseRequest, opts ...grpc.CallOption,
) (*storagev1.PromiseResponse, error) {
	last, _ := p.lastEpochs.Load(addr)
	known, _ := last.(knownEpochs)
	req.KnownEpochsDigest = known.digest
	resp, err := storagev1.NewReplicationServiceClient(conn).Promise(ctx, req, opts...)
	switch digest := resp.GetEpochsDigest(); digest {
	case 0: // The call has failed, or the peer always sends its epochs.
	case known.digest:
		resp.Epochs = known.epochs
	default:
		p.lastEpochs.Store(addr, knownEpochs{digest, resp.GetEpochs()})
	}
	return resp, err
}
