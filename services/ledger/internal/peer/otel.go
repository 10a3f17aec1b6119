package peer

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// instruments measure what the members of a group send each other.
type instruments struct {
	out, in        metric.Int64Counter
	entries, bytes metric.Int64Counter
	// By type and outcome, made once: these are on the path of every push.
	attributes [256][2]metric.MeasurementOption
}

func newInstruments(meter metric.Meter, t *Transport) (i instruments, err error) {
	for n := range i.attributes {
		for k := range i.attributes[n] {
			i.attributes[n][k] = metric.WithAttributeSet(attribute.NewSet(
				attribute.String("type", raft.MessageType(n).String()), attribute.Bool("dropped", k == 1)))
		}
	}
	set := instrument.New(meter)
	i.out = set.Counter("ledger.messages.sent", "{message}",
		"Messages to other members, by type; dropped: they were not sent")
	i.in = set.Counter("ledger.messages.received", "{message}",
		"Messages from other members, by type; dropped: they were not handled")
	i.entries = set.Counter("ledger.pushed.entries", "{entry}", "Entries that were sent to followers")
	i.bytes = set.Counter("ledger.pushed.bytes", "By", "Bytes of the entries that were sent to followers")
	set.Gauges("ledger.peer.up", "{peer}", "1 while both connections to a member are up, else 0",
		func(observe instrument.Observe) {
			for id := range t.remotes.all() {
				observe(instrument.OneIf(t.Status(id).Connected), attribute.String("peer", string(id)))
			}
		})
	return i, set.Err()
}

func (i *instruments) of(t raft.MessageType, ok bool) metric.MeasurementOption {
	if ok {
		return i.attributes[t][0]
	}
	return i.attributes[t][1]
}

func (i *instruments) sent(t raft.MessageType, ok bool) {
	i.out.Add(context.Background(), 1, i.of(t, ok))
}

func (i *instruments) received(t raft.MessageType, ok bool) {
	i.in.Add(context.Background(), 1, i.of(t, ok))
}

func (i *instruments) pushed(entries, bytes int64) {
	i.entries.Add(context.Background(), entries)
	i.bytes.Add(context.Background(), bytes)
}
