package registry

import (
	"fmt"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
)

func openTraced(t *testing.T, spans *spantest.Recorder) *Registry {
	t.Helper()
	r := open(t, newDisk(t))
	r.opts.Tracer = tabletrace.NewTracer(spans.Provider("master").Tracer("test"), 0)
	return r
}

func TestOneSaveIsInTheTracesOfItsCommitsUpToABound(t *testing.T) {
	spans := &spantest.Recorder{}
	r, callers := openTraced(t, spans), spans.Provider("caller").Tracer("test")
	for i := range tabletrace.MaxChanges + 1 {
		ctx, span := callers.Start(t.Context(), fmt.Sprint("commit ", i))
		_, err := r.CommitOffsets(ctx, []table.Commit{{Topic: "T", Group: fmt.Sprint("G", i)}}, false)
		must(t, err)
		span.End()
	}
	must(t, r.FlushCommits(t.Context()))
	for i := range tabletrace.MaxChanges {
		spans.AwaitTree(t, fmt.Sprintf("\ncommit %d\n  save table | tandem.config.entry=T@G%[1]d", i))
	}
	if n := len(spans.Spans().Named("save table")); n != tabletrace.MaxChanges {
		t.Errorf("the save has %d spans", n)
	}
}

func TestUnsampledCommitAllocatesNothingForTraces(t *testing.T) {
	r, ctx, batch := openTraced(t, &spantest.Recorder{}), t.Context(), []table.Commit{at(0)}
	allocations := testing.AllocsPerRun(100, func() {
		batch[0].Offset++
		_, _ = r.CommitOffsets(ctx, batch, false)
	})
	const withoutTracing = 1
	if allocations > withoutTracing || offsetOf(r) != batch[0].Offset {
		t.Errorf("a commit allocates %v times, and the offset is %d", allocations, offsetOf(r))
	}
}
