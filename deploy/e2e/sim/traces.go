package sim

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

// mostSpans is more than any trace needs that has no span for each poll, unless its message is resent.
const mostSpans = 500

// groupSpans is more than a group of a crowd needs for all deliveries of a message, and for its acknowledgement.
const groupSpans = 20

// chooseSpans returns a recorder for one run in three. It has dice of its own, so that it changes no plan of faults.
func chooseSpans(seed, stream uint64) *spantest.Recorder {
	if rand.New(rand.NewPCG(^stream, seed)).IntN(3) > 0 {
		return nil
	}
	return &spantest.Recorder{}
}

// checkTraces judges the spans after all processes have ended. Even a killed process ends and exports its spans here,
// so a missing parent is a span that the program never ends.
func (r *run) checkTraces() {
	if r.world.Spans == nil {
		return
	}
	all, traces := r.world.Spans.Spans(), map[string]spantest.Spans{}
	var ids []string
	for _, s := range all {
		if traces[s.Trace] = append(traces[s.Trace], s); len(traces[s.Trace]) == 1 {
			ids = append(ids, s.Trace)
		}
	}
	r.logf("run", "%d traces have %d spans", len(ids), len(all))
	if len(all.Named("master change")) == 0 {
		r.reportf(judge.TraceWrong, "no master has left a trace")
	}
	for _, id := range ids {
		if flaw := flawOf(traces[id], r.spanLimit(traces[id]), r.world.Abandoned()); flaw != "" {
			r.reportf(judge.TraceWrong, "a trace %s:\n%.4000s", flaw, traces[id].Tree(spantest.Span.Details))
			return
		}
	}
}

// spanLimit returns how many spans a trace may have. A dead letter that is resent goes through all its attempts again
// in the same trace. The resends are counted by the operator, so a trace cannot raise its limit by growing.
func (r *run) spanLimit(trace spantest.Spans) int {
	limit, seen := mostSpans, map[string]bool{}
	isOfCrowd := func(s spantest.Span) bool { return s.Attributes["messaging.destination.name"] == crowdTopic }
	if r.Crowd && slices.ContainsFunc(trace, isOfCrowd) {
		limit += groupSpans * r.crowd.groups
	}
	for _, s := range trace {
		if id := s.Attributes["messaging.message.id"]; !seen[id] {
			seen[id] = true
			limit += mostSpans * r.history.ResendsOfBatch(id) // The span of a batch names its first message.
		}
	}
	return limit
}

// flawOf says what is wrong with a trace, or returns "". A process that was abandoned has kept some spans to itself.
func flawOf(trace spantest.Spans, spanLimit int, abandoned bool) string {
	secret := func(s spantest.Span) bool {
		return strings.Contains(s.Details(), world.ClusterKey) || strings.Contains(s.Details(), "the secret of")
	}
	switch {
	case len(trace) > spanLimit:
		return "has too many spans"
	case !abandoned && len(trace.Orphans()) > 0:
		return "is in fragments"
	case slices.ContainsFunc(trace, func(s spantest.Span) bool { return s.Duration() < 0 }):
		return "has a span that ends before it starts"
	case slices.ContainsFunc(trace, secret):
		return "holds a secret"
	}
	return ""
}
