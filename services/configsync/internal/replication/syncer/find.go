package syncer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	// firstPause is the first pause after a failure.
	firstPause = 100 * time.Millisecond
	// findPause is the longest pause before the peers are asked again who leads.
	findPause = 200 * time.Millisecond
	// stragglerWait is how long the other peers are awaited after the first reply.
	stragglerWait = 50 * time.Millisecond
	// longSilence is less than the silence of a master after which a slave becomes acting master.
	longSilence = 2 * time.Second
)

// peerReply is the result of asking one peer.
type peerReply struct {
	addr   string
	status PeerStatus
	err    error
}

// findMaster asks the peers who leads until one does, and returns the one of the highest epoch. It fails when ctx ends
// or the tables fail for good. A silent peer delays nothing: its call stays open while the others are asked again.
func (s *Syncer) findMaster(ctx context.Context) (string, PeerStatus, error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan struct{})
	defer close(found)
	replies, asking := make(chan peerReply), map[string]bool{}
	for pause := (backoff.Backoff{Min: firstPause, Max: findPause}); ; {
		for _, addr := range slices.Concat(s.opts.Peers, s.opts.UpstreamSiteNodes()) {
			if !asking[addr] {
				asking[addr] = true
				calls.Go(func() {
					a, err := s.AskStatus(ctx, addr, false)
					select {
					case replies <- peerReply{addr, a, err}:
					case <-found:
					}
				})
			}
		}
		best, err := s.chooseMaster(s.collectReplies(replies, asking))
		if err == nil || ctx.Err() != nil || s.tables.Fault() != nil {
			return best.addr, best.status, err
		}
		for _, k := range s.tableStates {
			k.RecordFailure(err)
		}
		if !pause.Wait(ctx) {
			return "", PeerStatus{}, ctx.Err()
		}
	}
}

// collectReplies returns the replies that come up to stragglerWait after the first, and removes their peers from
// asking. It returns earlier when a switch has added the other site to the nodes that may lead.
func (s *Syncer) collectReplies(replies <-chan peerReply, asking map[string]bool) []peerReply {
	var out []peerReply
	var enough <-chan time.Time
	for len(asking) > 0 {
		select {
		case r := <-replies:
			delete(asking, r.addr)
			out = append(out, r)
			if enough == nil {
				enough = time.After(stragglerWait)
			}
		case <-time.After(findPause):
			if slices.ContainsFunc(s.opts.UpstreamSiteNodes(), func(addr string) bool { return !asking[addr] }) {
				return out
			}
		case <-enough:
			return out
		}
	}
	return out
}

// chooseMaster returns the reply of the master of the highest epoch, or ErrNoMaster.
func (s *Syncer) chooseMaster(replies []peerReply) (peerReply, error) {
	var best peerReply
	var errs []error
	for _, r := range replies {
		switch {
		case r.err != nil:
			errs = append(errs, r.err)
		case r.status.Leading && s.checkEpoch(r.status.Epoch) != nil:
			errs = append(errs, s.checkEpoch(r.status.Epoch))
		case r.status.Leading && (best.addr == "" || r.status.Epoch > best.status.Epoch):
			best = r
		}
	}
	if best.addr == "" {
		return best, ErrNoMaster.Wrap(errors.Join(errs...))
	}
	return best, nil
}

// ProbeResult says whether a peer is alive. If neither Responded nor Unreachable is set, the call timed out or failed.
type ProbeResult struct {
	Responded   bool
	Unreachable bool // there is no connection to it
	Leading     bool
	Versions    map[entry.Kind]entry.Version // its topics' and groups' versions; zero if they equal the local ones
}

// Probe asks a peer for the versions of its topics and groups, whatever its role. It changes nothing there.
func (s *Syncer) Probe(ctx context.Context, addr string) ProbeResult {
	s.recordProbeStart(addr)
	client, err := s.dial(addr)
	if err != nil {
		return ProbeResult{Unreachable: true}
	}
	if s.opts.IsReachable != nil && !s.opts.IsReachable(ctx, addr) {
		return ProbeResult{Unreachable: true}
	}
	ctx, cancel := context.WithTimeout(tracing.Untraced(ctx), s.opts.SilenceTimeout)
	defer cancel()
	versions := s.localVersions([]entry.Kind{entry.Topics, entry.Groups})
	resp, err := client.Check(ctx, &configsyncv1.CheckRequest{Caller: s.identity(true), Versions: versions})
	if err != nil {
		return ProbeResult{Unreachable: errdefs.ReasonOf(err) == grpcx.ReasonUnreachable}
	}
	s.recordProbeResponse(addr)
	p := ProbeResult{Responded: true, Leading: resp.GetLeading(), Versions: map[entry.Kind]entry.Version{}}
	for _, c := range resp.GetKinds() {
		if k, err := KindFromProto("kind", c.GetKind()); err == nil {
			p.Versions[k] = VersionFromProto(c.GetVersion().GetDataVersion())
		}
	}
	return p
}
