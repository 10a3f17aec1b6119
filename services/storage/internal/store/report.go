package store

import (
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/store/traffic"
)

// report completes the results of the group's puts, and counts them. No lock is held any more.
func (g *putGroup) report() {
	var stored traffic.Count // It sums up adjacent puts to one topic.
	var traced trace.Span    // The messages of a stream have the same span, and share one for their write.
	topic, ids := "", string(g.ids)
	for i := range g.entries {
		e := &g.entries[i]
		if at := e.batch.At; e.InLog() && len(e.batch.Records) > 0 {
			if e.topic != topic {
				g.countStored(topic, stored)
				topic, stored = e.topic, traffic.Count{}
			}
			stored.Calls++
			stored.Messages += int64(len(e.batch.Records))
			stored.Bytes += at.Next - at.Offset
			if span := trace.SpanFromContext(e.Context); span.IsRecording() {
				g.s.traceAppend(e, span != traced)
				traced = span
			}
		}
		if e.Err == nil && len(e.Messages) > 0 { // The record of a Writer has no message.
			g.fillResults(e, ids)
			e.Wait.appended(&e.Pending)
		}
	}
	g.countStored(topic, stored)
}

func (g *putGroup) countStored(topic string, c traffic.Count) {
	if c.Calls > 0 {
		g.s.metrics.appended(int(c.Messages), c.Bytes)
		g.s.traffic.Stored.AddCount(g.now, c, traffic.TopicGroup{Topic: topic})
	}
}

// fillResults gives each message of a put its result. ids is g.ids.
func (g *putGroup) fillResults(e *entry, ids string) {
	s, p, repeats := g.s, &e.Pending, 0
	switch p.MessageID = g.idOf(e.first, ids); {
	case e.IsBatch:
		p.Batch = make([]Result, len(e.Messages))
		for i := range p.Batch {
			p.Batch[i].MessageID = g.idOf(e.first+i, ids)
		}
		repeats = p.fillBatchResults(&e.check, e.batch.Records)
	case len(e.batch.Records) == 0:
		p.Result, repeats = resultOf(e.check.Duplicates[0].FirstCopy), 1
	case p.Status == PutOK:
		s.traffic.put(g.now, &e.Messages[0])
		if e.waits {
			s.addTicket(p, e.batch.Records[0])
		}
	}
	if repeats > 0 {
		s.traffic.dropped.Add(g.now, repeats, 0, traffic.TopicGroup{Topic: e.Messages[0].Topic})
	}
}

// idOf returns the message id of a record of the group.
func (g *putGroup) idOf(index int, ids string) string {
	if index == 0 {
		return ids[:g.idEnds[0]]
	}
	return ids[g.idEnds[index-1]:g.idEnds[index]]
}

// addTicket completes the result of a message that waits.
func (s *Store) addTicket(p *Pending, rec []byte) {
	var v record.View
	if record.Decode(rec, &v) == nil {
		ticket, _ := s.o.Waiting.TicketOf(&v)
		p.Ticket, p.QueueOffset = &ticket, -1
	}
}
