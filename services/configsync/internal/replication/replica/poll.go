package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/watermark"
)

// Poll knows which peers have yet to answer a leader's question. The tables, the accounts and the snapshots each have
// their own poll, so that a peer which cannot answer for one of them does not hold up the others. All methods may be
// called concurrently.
type Poll struct {
	peers []string
	// askAgainCounts counts the calls of AskAgain for each peer, and answers counts the answers of all peers.
	askAgainCounts map[string]*watermark.Mark
	answerCount    *watermark.Mark

	mu          sync.Mutex
	silentPeers map[string]bool
}

// NewPoll returns a poll in which all these peers are still silent.
func NewPoll(peers []string) *Poll {
	p := &Poll{peers: peers, askAgainCounts: map[string]*watermark.Mark{}, answerCount: watermark.New(0)}
	for _, peer := range peers {
		p.askAgainCounts[peer] = watermark.New(0)
	}
	p.SetSilentPeers(peers)
	return p
}

// SetSilentPeers makes exactly these peers of the poll the silent ones.
func (p *Poll) SetSilentPeers(peers []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silentPeers = map[string]bool{}
	for _, peer := range peers {
		p.silentPeers[peer] = true
	}
}

// AskAgain makes a peer of the poll silent again, and has RetrySilent ask it at once.
func (p *Poll) AskAgain(peer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silentPeers[peer] = true
	p.askAgainCounts[peer].Advance(p.askAgainCounts[peer].Load() + 1)
}

// SilentPeers returns the peers that have not answered, in the order in which NewPoll got them.
func (p *Poll) SilentPeers() []string {
	return slices.DeleteFunc(slices.Clone(p.peers), func(peer string) bool { return !p.isSilent(peer) })
}

// IsComplete reports whether all peers have answered.
func (p *Poll) IsComplete() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.silentPeers) == 0
}

// Wait returns when all peers have answered, when limit has passed, when stop is closed, or when ctx ends.
func (p *Poll) Wait(ctx context.Context, limit time.Duration, stop <-chan struct{}) {
	for deadline := time.Now().Add(limit); ; {
		seen := p.answerCount.Load()
		if p.IsComplete() || p.answerCount.WaitUntilOr(ctx, seen+1, deadline, stop) != nil {
			return
		}
	}
}

func (p *Poll) isSilent(peer string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.silentPeers[peer]
}

func (p *Poll) recordAnswer(peer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.silentPeers, peer)
	p.answerCount.Advance(p.answerCount.Load() + 1)
}

// Answer is the result of asking one peer. The peer stays silent if Err is not nil.
type Answer[T any] struct {
	Peer  string
	Value T
	Err   error
}

// AskSilentPeers asks all silent peers at the same time, and returns the results in the order of the peers.
func AskSilentPeers[T any](ctx context.Context, p *Poll, ask func(context.Context, string) (T, error)) []Answer[T] {
	peers := p.SilentPeers()
	answers := make([]Answer[T], len(peers))
	forEachPeer(peers, func(i int, peer string) {
		value, err := ask(ctx, peer)
		if answers[i] = (Answer[T]{peer, value, err}); err == nil {
			p.recordAnswer(peer)
		}
	})
	return answers
}

// RetrySilent asks each of these peers whenever it is silent, until ctx ends. A peer has answered when ask returns
// true. Each peer has its own pauses, so a silent peer delays no other one.
func (p *Poll) RetrySilent(
	ctx context.Context, peers []string, pauses backoff.Backoff, ask func(ctx context.Context, peer string) bool,
) {
	forEachPeer(peers, func(_ int, peer string) {
		for pause, requests := pauses, p.askAgainCounts[peer]; ctx.Err() == nil; {
			seen := requests.Load()
			var retryAt time.Time // The zero time waits only for AskAgain.
			switch {
			case !p.isSilent(peer):
			case ask(ctx, peer):
				p.recordAnswer(peer)
			default:
				retryAt = time.Now().Add(pause.Next())
			}
			if requests.WaitUntil(ctx, seen+1, retryAt) == nil {
				pause.Reset()
			}
		}
	})
	<-ctx.Done()
}

// forEachPeer calls f for all peers at the same time, and returns when all calls have returned.
func forEachPeer(peers []string, f func(index int, peer string)) {
	var calls sync.WaitGroup
	for i, peer := range peers {
		calls.Go(func() { f(i, peer) })
	}
	calls.Wait()
}
