package mastership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// peerSet calls the other nodes of ha.peers.
type peerSet struct {
	Peers
	// Addresses are the gRPC addresses of the other nodes.
	Addresses []string
	// BaseRequest has the fields that identify this node in each call.
	BaseRequest epoch.PromiseRequest
	// Timeout bounds each call.
	Timeout time.Duration
	// RespondedIDs has the node ids of the peers that have responded.
	RespondedIDs *sync.Map
	// CheckSameLog returns an error for the answer of a node with the log of another group. It may be nil.
	CheckSameLog func(epoch.PeerState) error
}

// GroupSize is the size of the set, this node included.
func (s peerSet) GroupSize() int { return len(s.Addresses) + 1 }

// withTimeout returns the set with a Timeout of at most d.
func (s peerSet) withTimeout(d time.Duration) peerSet {
	s.Timeout = min(s.Timeout, d)
	return s
}

// pollResult is what the peers said to one PromiseRequest.
type pollResult struct {
	States          []epoch.PeerState
	Addresses       []string // the address of each entry of States
	silentPeerTexts []string // the addresses of the peers without a valid answer, each with its error
	// unlistedBy are the silent peers whose ha.peers lack this master. Their epochs do not depose the master.
	unlistedBy []string
}

// Poll asks all peers for their state.
func (s peerSet) Poll(ctx context.Context) pollResult {
	ctx, cancel := context.WithTimeout(tracing.Untraced(ctx), s.Timeout)
	defer cancel()
	return s.askAll(ctx, s.BaseRequest, func(pollResult) {})
}

// askAll sends req to all peers at once. After each answer it calls progress, which may end ctx, with those so far.
func (s peerSet) askAll(ctx context.Context, req epoch.PromiseRequest, progress func(pollResult)) (r pollResult) {
	states := make([]epoch.PeerState, len(s.Addresses))
	errs := slices.Repeat([]error{ErrSilent}, len(s.Addresses))
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i, addr := range s.Addresses {
		wg.Go(func() {
			h, err := s.Promise(ctx, addr, req)
			mu.Lock()
			defer mu.Unlock()
			states[i], errs[i] = h, err
			r = s.classifyAnswers(req, states, errs)
			progress(r)
		})
	}
	wg.Wait()
	return r
}

// classifyAnswers separates the valid answers from the failed calls.
func (s peerSet) classifyAnswers(req epoch.PromiseRequest, states []epoch.PeerState, errs []error) pollResult {
	ids := []int64{s.BaseRequest.NodeID}
	var r pollResult
	for i, h := range states {
		err := errs[i]
		if err == nil {
			err = s.validateAnswer(h)
		}
		if err == nil && h.CallerUnlisted && req.MasterClaim.Epoch.Number > 0 {
			r.unlistedBy, err = append(r.unlistedBy, s.Addresses[i]), errNotListed
		}
		if err == nil && slices.Contains(ids, h.NodeID) {
			err = fmt.Errorf("its node id %d is taken", h.NodeID)
		}
		if err != nil {
			r.silentPeerTexts = append(r.silentPeerTexts, fmt.Sprintf("%s (%s)", s.Addresses[i], summarizeError(err)))
			continue
		}
		ids = append(ids, h.NodeID)
		if s.RespondedIDs != nil {
			s.RespondedIDs.Store(h.NodeID, true)
		}
		r.States, r.Addresses = append(r.States, h), append(r.Addresses, s.Addresses[i])
	}
	return r
}

// validateAnswer returns why an answer is invalid, or nil.
func (s peerSet) validateAnswer(h epoch.PeerState) error {
	if err := h.ValidateEpochs(); err != nil || s.CheckSameLog == nil {
		return err
	}
	return s.CheckSameLog(h)
}

// IsMember reports whether the node with this address and id is a member of the set. A member that uses another address
// is recognised by its id once it has responded. IsMember polls the peers for a third of Timeout, as the node waits for
// an answer meanwhile.
func (s peerSet) IsMember(ctx context.Context, addr string, id int64) bool {
	if len(s.Addresses) == 0 || slices.Contains(s.Addresses, addr) {
		return true
	}
	if _, seen := s.RespondedIDs.Load(id); seen {
		return true
	}
	s.Timeout /= 3
	s.Poll(ctx)
	_, seen := s.RespondedIDs.Load(id)
	return seen
}

// PeerJoinedSignal returns a channel that closes once IsMember is true, which it polls until ctx ends. With has, it
// returns nil.
func (s peerSet) PeerJoinedSignal(
	ctx context.Context, has bool, addr string, id int64, every time.Duration,
) <-chan struct{} {
	if has {
		return nil
	}
	joined := make(chan struct{})
	go func() {
		t := time.NewTicker(every)
		defer t.Stop()
		for !s.IsMember(ctx, addr, id) {
			select {
			case <-t.C:
			case <-ctx.Done():
				return
			}
		}
		close(joined)
	}()
	return joined
}

// MasterAddress returns the address of the writable master with the newest epoch, "" when there is none.
func (r pollResult) MasterAddress() string {
	if i := r.masterIndex(); i >= 0 {
		return r.Addresses[i]
	}
	return ""
}

// MasterLogEnd returns the end offset of the writable master's log, or 0.
func (r pollResult) MasterLogEnd() int64 {
	if i := r.masterIndex(); i >= 0 {
		return r.States[i].End
	}
	return 0
}

func (r pollResult) masterIndex() int {
	best := -1
	for i, h := range r.States {
		if h.WritableMaster && (best < 0 || h.HighestEpoch().Number > r.States[best].HighestEpoch().Number) {
			best = i
		}
	}
	return best
}

// AllLackHistory reports whether no peer that responded has any history.
func (r pollResult) AllLackHistory() bool {
	return !slices.ContainsFunc(r.States, func(h epoch.PeerState) bool { return !h.LacksHistory })
}

// SilentPeersText names the peers that did not respond, for the end of a remedy.
func (r pollResult) SilentPeersText() string {
	if len(r.silentPeerTexts) == 0 {
		return ""
	}
	return "; no answer from " + strings.Join(r.silentPeerTexts, ", ")
}

// summarizeError describes a failed call to a peer in a few words. It adds the remedy, unless the peer is merely down.
func summarizeError(err error) string {
	why := unreachableCause(err)
	switch {
	case why == "":
		return err.Error()
	case why == "connection refused" || errdefs.As(err).Remedy == "":
		return why
	}
	return why + ": " + errdefs.As(err).Remedy
}

// unreachableCause returns the last part of a connection error's text, or "" for any other error. Only that text, which
// comes from gRPC or the operating system, has the cause. It is used for messages alone.
func unreachableCause(err error) string {
	e := errdefs.As(err)
	text := ""
	switch {
	case e == nil:
	case e.Reason == "UNREACHABLE":
		text = e.Msg
	case e.Reason == "CONNECT_FAILED" && e.Cause != nil:
		text = e.Cause.Error()
	}
	return strings.TrimSpace(text[strings.LastIndex(text, ": ")+1:])
}

// cloneProbeTimeout returns how long the probe of a caller's address may take, while that caller waits.
func (s peerSet) cloneProbeTimeout() time.Duration { return s.Timeout / 3 }
