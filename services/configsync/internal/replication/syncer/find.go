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

// reply is the result of asking one peer.
type reply struct {
	addr   string
	answer Answer
	err    error
}

// findMaster asks the peers who leads until one does, and returns the one of the highest epoch. It fails when ctx ends
// or the tables fail for good. A silent peer delays nothing: its call stays open while the others are asked again.
func (s *Syncer) findMaster(ctx context.Context) (string, Answer, error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan struct{})
	defer close(found)
	replies, asking := make(chan reply), map[string]bool{}
	for pause := (backoff.Backoff{Min: firstPause, Max: findPause}); ; {
		for _, addr := range slices.Concat(s.o.Peers, s.o.UpstreamSite()) {
			if !asking[addr] {
				asking[addr] = true
				calls.Go(func() {
					a, err := s.Ask(ctx, addr, false)
					select {
					case replies <- reply{addr, a, err}:
					case <-found:
					}
				})
			}
		}
		best, err := s.chooseMaster(s.collectReplies(replies, asking))
		if err == nil || ctx.Err() != nil || s.tables.Fault() != nil {
			return best.addr, best.answer, err
		}
		for _, k := range s.kinds {
			k.Failed(err)
		}
		if !pause.Wait(ctx) {
			return "", Answer{}, ctx.Err()
		}
	}
}

// collectReplies returns the replies that come up to stragglerWait after the first, and removes their peers from
// asking. It returns earlier when a switch has added the other site to the nodes that may lead.
func (s *Syncer) collectReplies(replies <-chan reply, asking map[string]bool) []reply {
	var out []reply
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
			if slices.ContainsFunc(s.o.UpstreamSite(), func(addr string) bool { return !asking[addr] }) {
				return out
			}
		case <-enough:
			return out
		}
	}
	return out
}

// chooseMaster returns the reply of the master of the highest epoch, or ErrNoMaster.
func (s *Syncer) chooseMaster(replies []reply) (reply, error) {
	var best reply
	var errs []error
	for _, r := range replies {
		switch {
		case r.err != nil:
			errs = append(errs, r.err)
		case r.answer.Leading && s.checkEpoch(r.answer.Epoch) != nil:
			errs = append(errs, s.checkEpoch(r.answer.Epoch))
		case r.answer.Leading && (best.addr == "" || r.answer.Epoch > best.answer.Epoch):
			best = r
		}
	}
	if best.addr == "" {
		return best, ErrNoMaster.Wrap(errors.Join(errs...))
	}
	return best, nil
}

// Probe says whether a peer is alive. If neither Responded nor Unreachable is set, the call timed out or failed.
type Probe struct {
	Responded   bool
	Unreachable bool // there is no connection to it
	Leading     bool
	Versions    map[entry.Kind]entry.Version // its topics' and groups' versions; zero if they equal the local ones
}

// Probe asks a peer for the versions of its topics and groups, whatever its role. It changes nothing there.
func (s *Syncer) Probe(ctx context.Context, addr string) Probe {
	s.recordProbe(addr)
	client, err := s.dial(addr)
	if err != nil {
		return Probe{Unreachable: true}
	}
	if s.o.IsReachable != nil && !s.o.IsReachable(ctx, addr) {
		return Probe{Unreachable: true}
	}
	ctx, cancel := context.WithTimeout(tracing.Untraced(ctx), s.o.Timeout)
	defer cancel()
	versions := s.versions([]entry.Kind{entry.Topics, entry.Groups})
	resp, err := client.Check(ctx, &configsyncv1.CheckRequest{Caller: s.caller(true), Versions: versions})
	if err != nil {
		return Probe{Unreachable: errdefs.ReasonOf(err) == grpcx.ReasonUnreachable}
	}
	s.recordResponse(addr)
	p := Probe{Responded: true, Leading: resp.GetLeading(), Versions: map[entry.Kind]entry.Version{}}
	for _, c := range resp.GetKinds() {
		if k, err := KindFromProto("kind", c.GetKind()); err == nil {
			p.Versions[k] = VersionFromProto(c.GetVersion().GetDataVersion())
		}
	}
	return p
}
