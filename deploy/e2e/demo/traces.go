package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// setTraceVariables replaces the user's variables of OpenTelemetry, which all nodes inherit. The nodes sample nothing
// of the load, and export a requested trace at once.
func setTraceVariables() {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") {
			must.Do(os.Unsetenv(name))
		}
	}
	must.Do(os.Setenv("OTEL_TRACES_SAMPLER", "parentbased_traceidratio"))
	must.Do(os.Setenv("OTEL_TRACES_SAMPLER_ARG", "0"))
	must.Do(os.Setenv("OTEL_BSP_SCHEDULE_DELAY", "50"))
}

func (s *story) traceCommitLog(ctx context.Context) {
	step("A trace of the commit log: one message reaches both slaves")
	message := &client.Message{Topic: paymentsTopic, Body: []byte("traced")}
	must.Get(s.writer.Put(tracing.Request(ctx), message))
	s.cluster.showTrace(ctx, "Put", without(s.cluster.names, s.leads), "slave append", "receive", "write")
}

func (s *story) traceConfigSync(ctx context.Context) {
	step("A trace of config sync: a new topic reaches both slaves")
	master := configOf(s.leads)
	slaves := without(s.cluster.configs, master)
	for _, slave := range slaves {
		s.cluster.awaitConfig(ctx, slave, "having all tables", func(st *configsyncv1.StatusResponse) bool {
			return !slices.ContainsFunc(st.GetKinds(), func(k *configsyncv1.KindStatus) bool {
				return k.GetState() != configsyncv1.SyncState_SYNC_STATE_IN_SYNC
			})
		})
	}
	tables := must.Get(config.Dial(s.cluster.group.ConfigOptions(s.cluster.addr(master))))
	defer func() { _ = tables.Close() }() // Nothing is sent any more.
	must.Get(tables.Topics().Create(tracing.Request(ctx), &config.Topic{Name: "DemoTraced"}, nil))
	s.cluster.showTrace(ctx, "CreateTopic", slaves, "fetch table", "save table")
}

func (g *group) traceAppend(ctx context.Context) {
	step("A trace of the ledger: one entry reaches both followers")
	g.find(ctx, g.term)
	must.Get(g.client.Appender(ledger.AppenderOptions{}).Append(tracing.Request(ctx), []byte("traced")))
	g.cluster.showTrace(ctx, "Append", g.others(g.leader), "handle APPEND", "handle COMMIT")
}

// pushesOfReturn lists what the leader has sent to a follower that was started at a time. It reads the trace of the
// return, because the leader's status shows COMPARE and TRUNCATE for only a moment.
func (g *group) pushesOfReturn(ctx context.Context, node string, started time.Time) string {
	trace := await(ctx, "the trace of the return of "+node, func(context.Context) (spantest.Spans, error) {
		all := g.cluster.spans()
		for _, s := range all.Named("catch up") {
			if s.Attributes["tandem.peer.id"] == g.id(node) && s.Start.After(started) {
				return all.Of(s.Trace), nil
			}
		}
		return nil, nil
	}, func(trace spantest.Spans) bool { return len(trace) > 0 })
	slices.SortStableFunc(trace, func(a, b spantest.Span) int { return a.Start.Compare(b.Start) })
	var pushes []string
	for _, s := range trace {
		value := func(key string) string { return s.Attributes["tandem.ledger."+key] }
		switch s.Name {
		case "COMPARE":
			pushes = append(pushes, "COMPARE entry "+value("index"))
		case "TRUNCATE":
			pushes = append(pushes, "TRUNCATE after entry "+value("index"))
		case "catch up":
			pushes = append(pushes, fmt.Sprintf("APPEND entries %s to %s (batches: %s)",
				value("first_index"), value("last_index"), value("batches")))
		}
	}
	return strings.Join(pushes, ", ")
}

// showTrace prints the trace of a call as a tree. It fails unless each replica has added a span of each name.
func (c *site) showTrace(ctx context.Context, call string, replicas []string, names ...string) {
	label := func(s spantest.Span) string { return fmt.Sprintf("%s [%s]", s.ShortName(), s.Process) }
	var trace spantest.Spans
	_, err := wait.Status(ctx, wait.Limit{Patience: patience, Pause: 50 * time.Millisecond}, "the trace of "+call,
		func(context.Context) (missing []string, _ error) {
			trace = traceOf(c.spans(), call)
			return missingSpans(trace, replicas, names), nil
		}, func(missing []string) bool { return len(missing) == 0 })
	say("%12s %11s  span [process]", "start", "duration")
	for line := range strings.Lines(trace.Tree(label)) {
		say("%s", strings.TrimSuffix(line, "\n"))
	}
	must.Do(err)
}

// traceOf returns the requested trace whose root is the call, or nil while one of its spans lacks its parent.
func traceOf(all spantest.Spans, call string) spantest.Spans {
	for _, s := range all.Named(call) {
		if s.Attributes[string(tracing.RequestedKey)] != "" && !s.Failed {
			return all.Of(s.Trace).Match(call)
		}
	}
	return nil
}

func missingSpans(trace spantest.Spans, replicas, names []string) (missing []string) {
	for _, replica := range replicas {
		for _, name := range names {
			if !slices.ContainsFunc(trace.Named(name), func(s spantest.Span) bool { return s.Process == replica }) {
				missing = append(missing, fmt.Sprintf("%s lacks %q", replica, name))
			}
		}
	}
	return missing
}
