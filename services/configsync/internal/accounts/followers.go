package accounts

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

const (
	maxFollowers = 4096
	// followerTimeout is the silence after which a follower no longer counts, although its stream is open.
	followerTimeout = 10 * time.Second
)

var errTooManyFollowers = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_FOLLOWERS",
	"too many processes follow the accounts here")

// followers are the processes that have a stream to this node.
type followers struct {
	mu  sync.Mutex
	all map[*follower]struct{}
}

// follower is the last report on a stream. The report is never changed.
type follower struct {
	report     *configsyncv1.ProcessRights
	denials    []*authzv1.Denial
	reportedAt time.Time
}

func (t *followers) record(f *follower, req *configsyncv1.FollowRightsRequest) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.all[f]; !known && len(t.all) == maxFollowers {
		return errTooManyFollowers
	}
	t.all[f] = struct{}{}
	f.report, f.reportedAt = req.GetCaller(), time.Now()
	if len(f.report.GetDenials()) > 0 {
		f.denials, f.report.Denials = f.report.GetDenials(), nil
	}
	return nil
}

func (t *followers) remove(f *follower) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.all, f)
}

// list returns the reports in a fixed order. They must not be changed.
func (t *followers) list(withDenials bool) (all []*configsyncv1.ProcessRights) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for f := range t.all {
		if time.Since(f.reportedAt) > followerTimeout {
			continue
		}
		report := f.report
		if withDenials {
			report = proto.CloneOf(report)
			report.Denials = f.denials
		}
		all = append(all, report)
	}
	slices.SortFunc(all, func(a, b *configsyncv1.ProcessRights) int {
		return cmp.Compare(a.GetAddress(), b.GetAddress())
	})
	return all
}

// FollowRights implements RightsService.
func (k *Service) FollowRights(
	stream grpc.BidiStreamingServer[configsyncv1.FollowRightsRequest, configsyncv1.FollowRightsResponse],
) error {
	f := &follower{}
	defer k.followers.remove(f)
	var lastReport *configsyncv1.ProcessRights
	var lastOffer *configsyncv1.RightsOffer
	for first := true; ; first = false {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		req.Caller = cmp.Or(req.GetCaller(), lastReport)
		if req.GetCaller().GetService() == "" {
			return errdefs.Invalid("caller", "is empty")
		}
		if err := k.followers.record(f, req); err != nil {
			return err
		}
		offer, err := k.awaitOffer(stream.Context(), req.GetCaller(), first)
		if err != nil {
			return err
		}
		resp := &configsyncv1.FollowRightsResponse{Offer: offer, TakesRepeats: true} // Version 0.9.0 reads TakesRepeats.
		if len(offer.GetDocument()) == 0 && proto.Equal(offer, lastOffer) {
			resp.Offer = nil
		}
		if err := stream.Send(resp); err != nil {
			return err
		}
		lastReport, lastOffer = req.GetCaller(), offer
	}
}

// awaitOffer returns when there is a document for the caller, or after follow.Wait.
func (k *Service) awaitOffer(
	ctx context.Context, caller *configsyncv1.ProcessRights, atOnce bool,
) (*configsyncv1.RightsOffer, error) {
	enough := time.NewTimer(follow.Wait)
	defer enough.Stop()
	for {
		changed := k.guard.Changed()
		if offer := k.offer(caller); atOnce || len(offer.GetDocument()) > 0 {
			return offer, nil
		}
		select {
		case <-changed:
		case <-enough.C:
			atOnce = true
		case <-k.stopped:
			return nil, grpcx.ErrDraining
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (k *Service) offer(to *configsyncv1.ProcessRights) *configsyncv1.RightsOffer {
	offer := &configsyncv1.RightsOffer{KnownEpoch: k.KnownEpoch(), Others: k.otherSources}
	_, offer.Leads = k.Home()
	if k.isHome {
		offer.Home = k.o.Follow.Group
	}
	if d, file := k.local.Current(); d != nil {
		offer.Version = versionToProto(d.Version)
		if follow.Wants(follow.VersionIn(to), to.GetDamaged(), d.Version) {
			offer.Document = file
		}
	}
	return offer
}

// FetchRights implements RightsService.
func (k *Service) FetchRights(
	ctx context.Context, req *configsyncv1.FetchRightsRequest,
) (*configsyncv1.FetchRightsResponse, error) {
	if addr := req.GetCaller().GetAddress(); !k.isOfGroup(addr) {
		return nil, errdefs.Invalid("caller.address", "%q is not among this node's peers", addr)
	}
	if err := k.o.LogID.CheckSameLog(req.GetLogId()); err != nil {
		return nil, err
	}
	if err := k.o.Role.Promise(ctx, req.GetCaller().GetAddress(), req.GetLeadingEpoch()); err != nil {
		return nil, err
	}
	knows := errors.Is(k.checkNoEarlierDocument(pollResult{}), ErrLost)
	return &configsyncv1.FetchRightsResponse{Offer: k.offer(req.GetCaller()), KnowsOfDocument: knows}, nil
}

// ListProcesses implements RightsService.
func (k *Service) ListProcesses(
	_ context.Context, req *configsyncv1.ListProcessesRequest,
) (*configsyncv1.ListProcessesResponse, error) {
	return k.Processes(req.GetWithDenials()), nil
}

// Processes describes this node, and the processes that get their accounts from it.
func (k *Service) Processes(withDenials bool) *configsyncv1.ListProcessesResponse {
	self := k.local.Report()
	if withDenials {
		self.Denials = k.local.Denials()
	}
	return &configsyncv1.ListProcessesResponse{
		Processes:          append([]*configsyncv1.ProcessRights{self}, k.followers.list(withDenials)...),
		SealedWithOtherKey: k.sealedWithOtherKey(),
	}
}
