package app

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// tracedGroup starts three nodes with a ratio of 0, of which n0 leads.
func tracedGroup(t *testing.T) ([]*testNode, *spantest.Recorder) {
	t.Helper()
	recorder := &spantest.Recorder{}
	group := newGroup(t, 3, func(c *Config) {
		c.Telemetry.TracesExporter, c.Telemetry.SampleRatio = "stdout", 0
		c.Telemetry.SpanWriter = recorder.Writer(c.SelfID)
	})
	for _, s := range group {
		s.bootstrap().start()
	}
	for _, s := range group { // A vote that finds no connection would cost an election timeout.
		for _, other := range others(group, s) {
			s.await("a connection", func(*ledgerv1.StatusResponse) bool {
				return s.app.transport.Status(raft.NodeID(other.cfg.SelfID)).Connected
			})
		}
	}
	hurry(group)
	if first := leader(t, group); first != group[0] {
		awaitCommit(t, group)
		transfer(t.Context(), t, first, "n0")
	}
	awaitCommit(t, group)
	return group, recorder
}

// awaitCommit appends an entry without a trace, and waits until all running nodes have committed it.
func awaitCommit(t *testing.T, group []*testNode) {
	t.Helper()
	index := newClient(t).put(group, "unsampled").GetIndex()
	for _, s := range running(group) {
		s.bodies(index)
	}
}

func transfer(ctx context.Context, t *testing.T, from *testNode, to string) {
	t.Helper()
	if _, err := from.election().TransferLeadership(ctx, &ledgerv1.TransferLeadershipRequest{Target: to}); err != nil {
		t.Fatal(err)
	}
}

// requestByHeaders is tracing.Request for a plain gRPC client.
func requestByHeaders(t *testing.T) context.Context {
	return metadata.AppendToOutgoingContext(t.Context(),
		"traceparent", tracing.Parent(tracing.Request(t.Context())), "tracestate", "tandem=requested")
}

// replicatedBelow returns the outline of a chain of spans, the last of which has an append's replication below it.
func replicatedBelow(chain ...string) string {
	const replication = `
wait in queue | @n0
write | @n0
flush | @n0
wait for quorum | @n0 tandem.ledger.completed_by=*
APPEND | @n0 tandem.peer.id=n1
  handle APPEND | @n1
    write | @n1
    flush | @n1
APPEND | @n0 tandem.peer.id=n2
  handle APPEND | @n2
COMMIT | @n0 tandem.peer.id=n1
COMMIT | @n0 tandem.peer.id=n2`
	var outline strings.Builder
	for depth, line := range chain {
		outline.WriteString("\n" + strings.Repeat(" ", depth) + line)
	}
	return outline.String() + strings.ReplaceAll(replication, "\n", "\n"+strings.Repeat(" ", len(chain)))
}

func TestTracesOfAppends(t *testing.T) {
	t.Parallel()
	group, recorder := tracedGroup(t)
	provider, body := recorder.Provider("client"), []byte("a private body")
	dial := func(o ledger.Options) *ledger.Appender {
		o.Addresses, o.Timeout, o.TryTimeout = []string{group[0].cfg.Listen}, testkit.Patience, testkit.Patience
		c, err := ledger.Dial(o)
		testkit.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c.Appender(ledger.AppenderOptions{})
	}
	exporting, plain := dial(ledger.Options{TracerProvider: provider}), dial(ledger.Options{})
	want := func(err error, id, outline string) spantest.Spans {
		t.Helper()
		testkit.Must(t, err)
		return recorder.Await(t, "trace "+id+outline, func(s spantest.Spans) bool {
			return s.Of(id).Match(outline) != nil
		}).Of(id)
	}
	// stream sends one entry for each context. They are all queued before the stream opens.
	stream := func(ctx context.Context, a *ledger.Appender, entries ...context.Context) (ids []string, err error) {
		s := a.Sender()
		for _, entry := range entries {
			_, sendErr := s.Send(entry, body, func(o ledger.Outcome) { ids = append(ids, o.TraceID) })
			err = errors.Join(err, sendErr)
		}
		s.Close()
		err = errors.Join(err, s.Run(ctx))
		return ids, err
	}

	one, err := exporting.Append(t.Context(), body)
	want(err, one.GetTraceId(), replicatedBelow("append | @client", "Append | @client", "Append | @n0"))
	batch, err := plain.AppendBatch(tracing.Request(t.Context()), [][]byte{body, body})
	want(err, batch.GetTraceId(), replicatedBelow("AppendBatch | @n0"))
	if one, err = plain.Append(t.Context(), body); err != nil || one.GetTraceId() != "" {
		t.Errorf("an unsampled append has the result %v, %v", one, err)
	}

	requested := tracing.Request(t.Context())
	ids, err := stream(requested, plain, requested)
	links := want(err, ids[0], replicatedBelow("append from stream | @n0")).Named("append from stream")[0].Links
	if call := recorder.AwaitTree(t, "AppendStream | @n0")[0]; !slices.Equal(links, []string{call.ID}) {
		t.Errorf("the request has the links %v, and its stream is %s", links, call.ID)
	}

	first, firstSpan := provider.Tracer("test").Start(t.Context(), "first")
	second, secondSpan := provider.Tracer("test").Start(t.Context(), "second")
	ids, err = stream(tracing.Untraced(t.Context()), exporting, first, first, second)
	firstSpan.End()
	secondSpan.End()
	entries := want(err, ids[1],
		replicatedBelow("first", "append", "append from stream | messaging.batch.message_count=2")).Named("append")
	if !slices.Equal(entries[1].Links, []string{entries[0].ID}) {
		t.Errorf("the second entry has the links %v, and the first is %s", entries[1].Links, entries[0].ID)
	}
	want(nil, ids[2], "\nsecond\n append\n  append from stream\n   APPEND\n   APPEND\n   wait for quorum")

	if all := recorder.Spans().Tree(spantest.Span.Details); strings.Contains(all, string(body)) {
		t.Errorf("a span holds the body:\n%s", all)
	}
}

func TestTracesOfFailedAppends(t *testing.T) {
	t.Parallel()
	group, recorder := tracedGroup(t)
	ctx := requestByHeaders(t)
	_, err := group[1].ledger().Append(ctx, &ledgerv1.AppendRequest{Body: []byte("x")})
	wantReason(t, "an append at a follower", err, "NOT_LEADER")
	if _, err = group[0].ledger().AppendBatch(ctx, &ledgerv1.AppendBatchRequest{}); err == nil {
		t.Error("an empty batch was taken")
	}
	stream, err := group[1].ledger().AppendStream(ctx)
	if err == nil {
		err = stream.Send(&ledgerv1.AppendStreamRequest{Sequence: 1, Bodies: [][]byte{{1}}, TraceParent: "malformed"})
	}
	if err == nil {
		_, err = stream.Recv()
	}
	wantReason(t, "a stream to a follower", err, "NOT_LEADER")
	recorder.AwaitTree(t, "Append | @n1 ERROR error.type=NOT_LEADER")
	recorder.AwaitTree(t, "AppendBatch | @n0 ERROR")
	recorder.AwaitTree(t, "AppendStream | @n1 ERROR")
	recorder.AwaitTree(t, "append from stream | @n1 ERROR error.type=NOT_LEADER")
}

func TestTraceNamesAChangeOfTheMembers(t *testing.T) {
	t.Parallel()
	group, recorder := tracedGroup(t)
	_, err := group[1].admin().ChangeMembers(requestByHeaders(t), &ledgerv1.ChangeMembersRequest{
		Group: &ledgerv1.GroupRef{Name: "test"}, Kind: ledgerv1.ChangeKind_CHANGE_KIND_UPDATE, Id: "n2", Address: group[2].cfg.Listen,
	})
	wantReason(t, "a change at a follower", err, "NOT_LEADER")
	recorder.AwaitTree(t,
		"ChangeMembers | ERROR tandem.ledger.change=update tandem.peer.id=n2 tandem.peer.address="+group[2].cfg.Listen)
}

func TestTracesOfEventsIgnoreTheRatio(t *testing.T) {
	t.Parallel()
	group, recorder := tracedGroup(t)
	group[2].end()
	transfer(t.Context(), t, group[0], "n1")
	awaitCommit(t, group)
	recorder.AwaitTree(t, `
transfer leadership | @n0 tandem.peer.id=n1
  elect leader | @n1 tandem.ledger.cause=transfer
    vote
      vote request
        handle vote request | @n0
    open term`)
	group[2].start()
	recorder.AwaitTree(t, `
follower returns | @n1 tandem.peer.id=n2
  COMPARE
  catch up | tandem.ledger.entries=2
    APPEND
      handle APPEND | @n2`)
	transfer(requestByHeaders(t), t, group[1], "n0")
	awaitCommit(t, group)
	recorder.AwaitTree(t, "\nTransferLeadership | @n1\n transfer leadership\n  elect leader | @n0")
}
