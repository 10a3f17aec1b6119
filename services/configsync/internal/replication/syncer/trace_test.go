package syncer

import (
	"errors"
	"io"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestFetchBeginsWithinTheWaitWhateverTheMastersClockSays(t *testing.T) {
	for sent, want := range map[int64]int64{5: 10, 15: 15, 25: 20} {
		trace := &configsyncv1.TransferTrace{SendTime: &timestamppb.Timestamp{Seconds: sent}}
		if got := pushStartTime(trace, time.Unix(10, 0), time.Unix(20, 0)).Unix(); got != want {
			t.Errorf("a transfer that was sent at %d begins at %d, want %d", sent, got, want)
		}
	}
}

func TestFetchBeginsWithItsArrivalAfterTheClockWasSetBack(t *testing.T) {
	trace := &configsyncv1.TransferTrace{SendTime: &timestamppb.Timestamp{Seconds: 15}}
	if got := pushStartTime(trace, time.Unix(1000, 0), time.Unix(20, 0)).Unix(); got != 20 {
		t.Errorf("the transfer begins at %d, want 20", got)
	}
}

func TestTimeOfSendingIsConvertedFromTheMastersClock(t *testing.T) {
	for _, ahead := range []int64{-3600, -5, 0, 5, 3600} {
		masters := func(local int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: local + ahead} }
		var clock masterClock
		clock.learn(masters(10000), time.Unix(10000, 0), time.Unix(10000, 0))
		for _, sent := range []int64{10005, 10020} { // The first has waited in a buffer, and the second has not.
			trace := &configsyncv1.TransferTrace{SendTime: masters(sent)}
			if got := clock.sentAt(trace, time.Unix(10010, 0), time.Unix(10020, 0)).Unix(); got != sent {
				t.Errorf("with a master that is %d s ahead, a transfer was sent at %d, want %d", ahead, got, sent)
			}
		}
	}
}

func TestANewNodeAddsNoSpansToTheTracesOfOldChanges(t *testing.T) {
	spans, now := &spantest.Recorder{}, time.Now()
	s := New(Options{Tracer: tabletrace.NewTracer(spans.Provider("slave").Tracer("test"), 1)}, nil, nil)
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	changes := ChangeTraceToProto([]tabletrace.SampledChange{
		{TraceParent: parent, Version: entry.Version{Counter: 1}, EntryKey: "old", Age: time.Minute},
		{TraceParent: parent, Version: entry.Version{Counter: 2}, EntryKey: "new"},
	}, now)
	s.transferTracer.record(t.Context(), &transferStats{
		Transfer: tabletrace.Transfer{Kind: entry.Topics, Began: now, SentAt: now},
		header:   &configsyncv1.TransferHeader{Full: true, Trace: changes},
	}, nil)
	copiesOf := func(all spantest.Spans, key string) spantest.Spans {
		return all.Named("copy table").Where(func(s spantest.Span) bool { return s.Attributes["tandem.config.entry"] == key })
	}
	all := spans.Await(t, "the copy of the new change", func(all spantest.Spans) bool {
		return len(copiesOf(all, "new")) > 0
	})
	if len(copiesOf(all, "old")) > 0 {
		t.Errorf("the old change has got spans:\n%s", all.Tree(spantest.Span.Details))
	}
}

func TestFetchThatKeepsFailingIsTracedOnce(t *testing.T) {
	spans := &spantest.Recorder{}
	s := New(Options{Tracer: tabletrace.NewTracer(spans.Provider("slave").Tracer("test"), 1)}, nil, nil)
	header := &configsyncv1.TransferHeader{
		Full: true, Version: &configsyncv1.TableVersion{Kind: KindToProto(entry.Topics)},
		Trace: ChangeTraceToProto([]tabletrace.SampledChange{{TraceParent: "malformed", Version: entry.Version{Counter: 1}}}, time.Now()),
	}
	ctx, dog := grpcx.NewWatchdog(t.Context(), time.Hour, errStalled)
	defer dog.End()
	for range 3 {
		m := &transferStats{Transfer: tabletrace.Transfer{Kind: entry.Topics, Began: time.Now()}, localWasBroken: true}
		onlyHeader := func() (transferPart, error) {
			if m.header != nil {
				return nil, io.EOF
			}
			return &configsyncv1.FetchResponse{Header: header}, nil
		}
		if err := newSession(s, "master:1", nil).applyTransfer(ctx, m, onlyHeader, dog); !errors.Is(err, errStopped) {
			t.Fatal(err)
		}
		s.transferTracer.endSession(ctx)
	}
	spans.AwaitTree(t, `
		full config sync | ERROR
		  copy table | tandem.config.reason=broken_table ERROR
		    fetch table | error.type=* ERROR`)
	if all := spans.Spans(); len(all) != 3 {
		t.Errorf("there are further spans:\n%s", all.Tree(spantest.Span.Details))
	}
}
