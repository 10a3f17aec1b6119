package check

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

func open(t *testing.T) *DamageList {
	t.Helper()
	b, err := NewDamageList(nil)
	if err != nil {
		t.Fatal(err)
	}
	var clock time.Duration
	b.now = func() time.Time { clock++; return time.Unix(0, int64(clock)) }
	return b
}

func (b *DamageList) text() string {
	k := b.Summary()
	s := fmt.Sprintf("%d %d", k.RecordCount, k.UnitCount)
	for _, p := range k.Places {
		s += fmt.Sprintf(" %d-%d%s(%s)", p.From, p.To, p.UnitName, p.FoundBy)
	}
	return s
}

func TestRegistryMergesRanges(t *testing.T) {
	b := open(t)
	unit := Finding{Kind: UnitWrong, Offset: 300, End: 400, Topic: "t", QueueID: 1, QueueOffset: 7}
	want := func(s string) {
		t.Helper()
		if got := b.text(); got != s {
			t.Errorf("got  %s\nwant %s", got, s)
		}
	}
	want("0 0")
	b.AddRange(ByRecovery, 500, 600)
	b.AddRange(ByDispatch, 100, 200)
	b.AddFinding(Finding{Kind: BadRecord, Offset: 300, End: 400})
	b.AddFinding(unit)
	want("3 1 100-200(dispatch) 300-400(scrub) 300-400t/1 unit 7(scrub) 500-600(recovery)")
	since := b.now()
	b.AddFinding(unit) // again, by a scrub that has found nothing else
	b.AddRange(ByScrub, 500, 600)
	b.RemoveStale(100, 550, since)
	want("1 1 300-400t/1 unit 7(scrub) 500-600(recovery)")
	b.RemoveRepaired(300, 400)
	want("1 0 500-600(recovery)")
	b.RemoveFromOffset(500)
	want("0 0")
}

func TestRegistryIsBounded(t *testing.T) {
	b := open(t)
	for i := range int64(2 * maxPlaces) {
		b.AddRange(ByDispatch, 10*i, 10*i+10)
	}
	b.AddRange(ByDispatch, 0, 10) // again
	k := b.Summary()
	if k.RecordCount != 2*maxPlaces || len(b.places) != maxPlaces || len(k.Places) != 2*listedAtEachEnd || k.Places[0].From != 0 || k.Places[2*listedAtEachEnd-1].From != 10*(maxPlaces-1) {
		t.Errorf("%d, %d in the registry, shows %v", k.RecordCount, len(b.places), k.Places)
	}
	b.RemoveRepaired(0, 10*maxPlaces)
	if k := b.Summary(); k.RecordCount != 0 {
		t.Errorf("%d left", k.RecordCount)
	}
}

func TestTheMetric(t *testing.T) {
	reader := metric.NewManualReader()
	b, err := NewDamageList(metric.NewMeterProvider(metric.WithReader(reader)).Meter("x"))
	if err != nil {
		t.Fatal(err)
	}
	b.AddRange(ByRecovery, 1, 2)
	var all metricdata.ResourceMetrics
	if err := reader.Collect(context.Background(), &all); err != nil {
		t.Fatal(err)
	}
	got := map[string]int64{}
	for _, p := range all.ScopeMetrics[0].Metrics[0].Data.(metricdata.Gauge[int64]).DataPoints {
		kind, _ := p.Attributes.Value("kind")
		got[kind.AsString()] = p.Value
	}
	if got["record"] != 1 || got["unit"] != 0 || len(got) != 2 {
		t.Errorf("got %v", got)
	}
}

func TestAStoppedConsumerShowsForAMinute(t *testing.T) {
	b := open(t)
	for i := range int64(30) {
		b.AddRange(ByScrub, 100*i, 100*i+50)
	}
	if b.recordConsumerStop("t/1 unit 7", 1550) || !b.recordConsumerStop("t/1 unit 7", 1500) {
		t.Error("only an offset within the damage stops a consumer")
	}
	b.AddRange(ByScrub, 1500, 1550)
	if got := b.text(); !strings.Contains(got, "1500-1550(consumer)") {
		t.Errorf("the stop is not shown: %s", got)
	}
	later := b.now().Add(consumerStopTTL)
	b.now = func() time.Time { return later }
	if got := b.text(); strings.Contains(got, ByConsumer) {
		t.Errorf("the stop is still shown: %s", got)
	}
}
