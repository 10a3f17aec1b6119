package follow

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
)

const (
	// Wait is how long a source holds back an answer that has no news.
	Wait = time.Second
	// silence ends a stream. It leaves time for a document on a slow network.
	silence            = 10 * time.Second
	minPause, maxPause = 20 * time.Millisecond, 400 * time.Millisecond
	maxDenials         = 256 // in a report
)

var errSilent = errdefs.New(errdefs.Unavailable, "RIGHTS_SOURCE_SILENT", "the source has fallen silent")

// followSource follows one source until ctx ends.
func (f *Follower) followSource(ctx context.Context, dialer *grpcx.Dialer, s *source) {
	conn, err := dialer.Dial(s.address)
	if err != nil {
		f.lost(s, err)
		return
	}
	defer func() { _ = conn.Close() }() // nothing is lost by a failed goodbye
	pause := backoff.Backoff{Min: minPause, Max: maxPause}
	for again := true; again; again = pause.Wait(ctx) {
		f.lost(s, f.stream(ctx, conn, s, pause.Reset))
	}
}

func (f *Follower) lost(s *source, err error) {
	f.sources.mu.Lock()
	defer f.sources.mu.Unlock()
	s.said, s.err, s.refused = nil, err, nil
}

// stream reports and takes answers in turn, until one of the two fails.
func (f *Follower) stream(ctx context.Context, conn *grpc.ClientConn, s *source, answered func()) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(silence, func() { cancel(errSilent.With("address", s.address)) })
	defer silent.Stop()
	stream, err := configsyncv1.NewRightsServiceClient(conn).FollowRights(ctx)
	var lastReport *configsyncv1.ProcessRights
	var offer *configsyncv1.RightsOffer
	var resp *configsyncv1.FollowRightsResponse
	for err == nil {
		report := f.Report()
		req := &configsyncv1.FollowRightsRequest{Caller: report, TakesRepeats: true} // Version 0.9.0 reads TakesRepeats.
		if report.GetStatus().GetDenials() != lastReport.GetStatus().GetDenials() {
			report.Denials = f.Denials()
		} else if proto.Equal(report, lastReport) {
			req.Caller = nil
		}
		if f.o.Role != nil { // after the version: a new leader that was promised its epoch before has not seen that one
			req.KnownEpoch = f.o.Role.KnownEpoch()
		}
		_ = stream.Send(req) // Recv says why it has failed
		if resp, err = stream.Recv(); err == nil {
			silent.Reset(silence)
			answered()
			lastReport, offer = report, cmp.Or(resp.GetOffer(), proto.CloneOf(offer))
			if !f.consider(s, offer, VersionIn(report)) {
				backoff.Sleep(ctx, Wait) // it would be sent again at once
			}
		}
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// consider takes what a source offers to a process that has reported a version. It returns false if a document was
// sent in vain.
func (f *Follower) consider(s *source, offer *configsyncv1.RightsOffer, reported *rights.Version) bool {
	var refused error
	sent, v := offer.GetDocument(), offer.GetVersion()
	version := rights.Version{ID: v.GetId(), Epoch: v.GetEpoch(), Counter: v.GetCounter()}
	f.taking.Lock()
	defer f.taking.Unlock()
	switch held := f.o.Guard.Document(); {
	case held != nil && held.Version == version:
	case len(sent) > 0:
		refused = f.Take(sent)
	case otherID(held, version) != nil:
		refused = otherID(held, version)
	case offer.GetLeads() && reported != nil && reported.ID == version.ID && reported.Compare(version) > 0:
		refused = older(held, version)
	}
	if e := errdefs.As(refused); e != nil {
		refused = e.With("source", s.address)
	}
	offer.Document = nil
	f.sources.mu.Lock()
	defer f.sources.mu.Unlock()
	s.said, s.answered, s.others, s.err, s.refused = offer, time.Now(), offer.GetOthers(), nil, refused
	return refused == nil || len(sent) == 0
}
