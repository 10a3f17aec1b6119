package topics

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
)

// Results of an answer of the configsync.
const (
	resultUnchanged = "unchanged"
	resultDelta     = "delta"
	resultFull      = "full"
)

// The instruments of this package:
//
//	storage.topics.known       {topic}      topics in the view
//	storage.topics.current     {view}       1 while the view follows the table, else 0
//	storage.topics.transfers   {transfer}   answers of the configsync that were taken, by result: unchanged, delta, full
//	storage.topics.breaks      {break}      ends of the watch stream and answers that were not taken, by reason
//	storage.topics.created     {topic}      topics that puts have created
//	storage.topics.refused     {request}    puts and gets that the table refuses, by reason
type metrics struct {
	tableTransfers, watchFailures, creations, refusals metric.Int64Counter
}

func newMetrics(m metric.Meter, v *View) (*metrics, error) {
	set := instrument.New(m)
	set.Gauge("storage.topics.known", "{topic}", "Topics in the view of the topic table.",
		func() int64 { return int64(v.State().TopicCount) })
	set.Gauge("storage.topics.current", "{view}", "1 while the view follows the topic table, else 0.",
		func() int64 { return instrument.OneIf(v.State().UpToDate) })
	return &metrics{
		tableTransfers: set.Counter("storage.topics.transfers", "{transfer}",
			"Answers of the configsync that were taken, by result."),
		watchFailures: set.Counter("storage.topics.breaks", "{break}",
			"Ends of the watch stream and answers that were not taken, by reason."),
		creations: set.Counter("storage.topics.created", "{topic}", "Topics that puts have created."),
		refusals: set.Counter("storage.topics.refused", "{request}",
			"Puts and gets that the topic table refuses, by reason."),
	}, set.Err()
}

func (m *metrics) countTransfer(ctx context.Context, result string) {
	m.tableTransfers.Add(ctx, 1, metric.WithAttributes(attribute.String("result", result)))
}

func (m *metrics) countWatchFailure(reason string) {
	m.watchFailures.Add(context.Background(), 1, metric.WithAttributes(attribute.String("reason", reason)))
}

func (m *metrics) countCreation(ctx context.Context) { m.creations.Add(ctx, 1) }

// countRefusal counts err and returns it.
func (v *View) countRefusal(err error) error {
	if v.metrics == nil { // a static view
		return err
	}
	v.metrics.refusals.Add(context.Background(), 1, metric.WithAttributes(attribute.String("reason", errdefs.ReasonOf(err))))
	return err
}
