package rpc_test

import (
	"context"
	"errors"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/rpc"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// scripted answers reads with its results, one after the other.
type scripted struct {
	recorder
	results []store.GetResult
}

func (s *scripted) Get(_ context.Context, g *store.Get) (store.GetResult, error) {
	s.gets = append(s.gets, *g)
	return s.results[len(s.gets)-1], nil
}

var pending = store.GetResult{Status: store.ArchivePending, Next: 3, Max: 9}

func TestOnlyACallerThatNamesAWaitGetsTheStatusOfTheArchive(t *testing.T) {
	s := &scripted{results: []store.GetResult{pending, pending}}
	service, req := rpc.NewMessageServer(s, nil, 1<<20), &storagev1.GetRequest{Topic: "T", QueueOffset: 3}
	if _, err := service.Get(t.Context(), req); !errors.Is(err, store.ErrArchiveUnavailable) {
		t.Errorf("got %v", err)
	}
	req.ArchiveWaitMs = new(int32(7))
	if resp, err := service.Get(t.Context(), req); resp.GetStatus() != storagev1.GetStatus_GET_STATUS_ARCHIVE_PENDING {
		t.Errorf("got %v, %v", resp, err)
	}
	if s.gets[0].ArchiveWait != store.ArchiveTimeout || s.gets[1].ArchiveWait != 7*time.Millisecond {
		t.Errorf("the reads were %+v", s.gets)
	}
	req.ArchiveWaitMs = new(int32(-1))
	if _, err := service.Get(t.Context(), req); errdefs.ClassOf(err) != errdefs.InvalidArgument {
		t.Errorf("a negative wait gives %v", err)
	}
}

func TestTheArchiveHoldsUpNoOtherReadOfGetMany(t *testing.T) {
	s := &scripted{results: []store.GetResult{pending, {Status: store.NoNewMessage}}}
	resp, err := rpc.NewMessageServer(s, nil, 1<<20).GetMany(t.Context(),
		&storagev1.GetManyRequest{Reads: []*storagev1.GetRequest{{Topic: "T", QueueOffset: 3}, {Topic: "U"}}})
	if err != nil || len(resp.GetResults()) != 2 || s.gets[0].ArchiveWait != 0 {
		t.Errorf("got %v, %v after %+v", resp, err, s.gets)
	}
}

func TestAStreamWaitsForTheArchiveAndReportsAGap(t *testing.T) {
	s := &scripted{results: []store.GetResult{pending, {Status: store.NoMatchedMessage, Gap: true, Next: 5, Max: 9}}}
	err := rpc.NewMessageServer(s, nil, 1<<20).
		GetStream(&storagev1.GetStreamRequest{Topic: "T", QueueOffset: 3}, &getStream{ctx: t.Context()})
	if e := errdefs.As(err); e == nil || e.Meta["min"] != "5" || s.gets[1].QueueOffset != 3 || s.gets[0].ArchiveWait == 0 {
		t.Errorf("got %v after %+v", err, s.gets)
	}
}
