package coordinator

import (
	"context"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// After the start of a proxy, each queue of each consumer needs a check of its position. A call costs several times as
// much as its check, so in such a crowd the checks of one consumer group and topic share calls.

const (
	// crowdedChecks is the number of checks under way above which further checks wait for gatherTime.
	crowdedChecks = 32
	gatherTime    = 5 * time.Millisecond
	// maxFurtherClaims is the bound of QueryPositionRequest.further_claims.
	maxFurtherClaims = 63
)

type (
	positionRequest  = configsyncv1.QueryPositionRequest
	positionResponse = configsyncv1.QueryPositionResponse
)

type groupTopic struct{ group, topic string }

// sharedCheck is one call for several claims.
type sharedCheck struct {
	claims []*configsyncv1.QueueClaim // They are fixed once the check has left claimGatherer.gathering.
	// Once done is closed, answers[i] answers claims[i]. The answers to later claims may be missing.
	answers []*positionResponse
	done    chan struct{}
}

// claimGatherer makes the calls of QueryPosition that have a claim. The zero value is ready.
type claimGatherer struct {
	mu        sync.Mutex
	underWay  int
	gathering map[groupTopic]*sharedCheck
}

// check gets the answer to req, by query or as a part of another caller's query.
func (g *claimGatherer) check(
	ctx context.Context, req *positionRequest, query func(*positionRequest) (*positionResponse, error),
) (*positionResponse, error) {
	key := groupTopic{req.GetGroup(), req.GetQueue().GetTopic()}
	shared, place := g.enter(key, &configsyncv1.QueueClaim{QueueId: req.GetQueue().GetQueueId(), Claim: req.GetClaim()})
	defer g.leave()
	switch {
	case shared == nil:
	case place == opener:
		defer close(shared.done)
		backoff.Sleep(ctx, gatherTime)
		req.FurtherClaims = g.endGathering(key, shared)
		resp, err := query(req)
		if err == nil {
			shared.answers, resp.FurtherAnswers = resp.GetFurtherAnswers(), nil
		}
		return resp, err
	default:
		select {
		case <-shared.done:
			if place < len(shared.answers) {
				return shared.answers[place], nil
			}
		case <-ctx.Done(): // The query gives that error its usual form.
		}
	}
	return query(req)
}

// opener is the place of the caller that makes a shared call.
const opener = -1

// enter counts a check. In a crowd it returns a shared call, and the claim's place among its further claims.
func (g *claimGatherer) enter(key groupTopic, claim *configsyncv1.QueueClaim) (_ *sharedCheck, place int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.underWay++; g.underWay <= crowdedChecks {
		return nil, 0
	}
	if shared := g.gathering[key]; shared != nil && len(shared.claims) < maxFurtherClaims {
		shared.claims = append(shared.claims, claim)
		return shared, len(shared.claims) - 1
	}
	if g.gathering == nil {
		g.gathering = map[groupTopic]*sharedCheck{}
	}
	g.gathering[key] = &sharedCheck{done: make(chan struct{})}
	return g.gathering[key], opener
}

func (g *claimGatherer) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.underWay--
}

// endGathering returns the claims that have joined a shared call, and lets no more join it.
func (g *claimGatherer) endGathering(key groupTopic, shared *sharedCheck) []*configsyncv1.QueueClaim {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.gathering[key] == shared {
		delete(g.gathering, key)
	}
	return shared.claims
}
