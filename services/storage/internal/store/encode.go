package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// add checks and encodes a put, or refuses it.
func (g *putGroup) add(p *Put) {
	p.Pending, p.Err, p.inProgress = Pending{}, nil, false
	size := 0
	for i := range p.Messages {
		m := &p.Messages[i]
		size += recordOverhead + len(m.Topic) + len(m.Body) + len(m.Properties)
	}
	if g.bytes+size > maxGroupBytes {
		g.append()
	}
	if !p.mayFollow() {
		p.fail(ErrNotNext)
		return
	}
	if err := g.encodePut(p); err != nil {
		p.fail(err)
	}
	g.bytes += size
	if p.inProgress && !p.Wait.NonBlocking && g.entries[len(g.entries)-1].needsSearch {
		g.append() // The timeouts of later puts begin after the search.
	}
}

func (g *putGroup) encodePut(p *Put) error {
	s := g.s
	if p.IsBatch {
		if err := s.checkBatch(p.Messages); err != nil {
			return err
		}
	}
	queueID, err := g.chooseQueue(p)
	if err != nil {
		return p.inMessage(0, err)
	}
	e, noWait := g.newEntry(p), false
	e.check.Put = dedup.Put{Topic: g.topic.name, Window: g.topic.window, Now: g.now}
	p.Pending.QueueID, p.Pending.StoreHost = queueID, s.o.StoreHost
	for i := range p.Messages {
		found := scanProperties(p.Messages[i].Properties)
		if err := g.makeDraft(e, i, found); err != nil {
			return p.inMessage(i, err)
		}
		g.encode(e, s.o.AppendPropCRC)
		noWait = noWait || i == 0 && found.noWait
	}
	e.needsSearch = e.needsDedup() && s.o.Dedup.NeedsLogScan(&e.check)
	return s.planWaits(p.Context, &p.Pending, p.Wait, noWait)
}

// inMessage adds to the error of a batch which message is at fault.
func (p *Put) inMessage(index int, err error) error {
	if e := errdefs.As(err); e != nil && p.IsBatch {
		return e.With("message", index)
	}
	return err
}

// knownTopic is what a group has looked up about the topic of its last put.
type knownTopic struct {
	name   string
	routed bool
	window time.Duration
	queues uint64 // has a bit for each of the first queues that has taken a put
}

// chooseQueue checks the topic of a put, makes it g.topic, and returns the queue that takes the put.
func (g *putGroup) chooseQueue(p *Put) (int32, error) {
	s, m := g.s, &p.Messages[0]
	known, bit := g.topic.name == m.Topic && g.topic.routed == m.Routed, uint64(1)<<uint32(m.QueueID)
	if known && g.topic.queues&bit != 0 {
		return m.QueueID, nil
	}
	if err := cmp.Or(checkTopic(m.Topic), checkMessage(m, m)); err != nil { // an illegal message creates no topic
		return 0, err
	}
	if s.queues.Batched(m.Topic) {
		return 0, ErrBatchTopic.With("topic", m.Topic)
	}
	if !known && s.topics.TopicCreatorIfMissing(m.Topic) != nil {
		if p.Wait.NonBlocking {
			return 0, ErrWouldWait
		}
		g.append() // Earlier puts do not wait for the topic.
	}
	ctx := p.Context
	if p.Wait.NonBlocking { // The topic may have been deleted just now.
		ctx = watermark.NoWait
	}
	queueID, err := s.queueFor(ctx, m)
	if err != nil {
		if p.Wait.NonBlocking && (errors.Is(err, context.Canceled) || s.topics.TopicCreatorIfMissing(m.Topic) != nil) {
			err = ErrWouldWait
		}
		return 0, err
	}
	if !known {
		if err := s.claimSpelling(m.Topic); err != nil {
			return 0, err
		}
		g.topic = knownTopic{name: m.Topic, routed: m.Routed}
		if s.o.Dedup != nil {
			g.topic.window = s.o.Dedup.WindowLength(m.Topic)
		}
	}
	if queueID == m.QueueID {
		g.topic.queues |= bit
	}
	return queueID, nil
}

func checkTopic(topic string) error {
	if rocketmq.IsInternalTopic(topic) {
		return errdefs.Invalid("topic", "%s belongs to the store itself", topic)
	}
	return record.CheckTopic(topic)
}

// checkMessage checks m, which belongs to the put that begins with first.
func checkMessage(m, first *Message) error {
	if record.Transaction(m.SysFlag) != record.TransactionNone {
		return ErrNotBuilt.WithField("sys_flag").With("sys_flag", m.SysFlag).
			WithRemedy("clear the bits 0xC; a half message has the property TRAN_MSG=true")
	}
	if len(m.Body) == 0 && !mayBeEmpty(first) {
		return errdefs.Invalid("body", "is empty")
	}
	return nil
}

// newEntry begins the entry of a put. The pointer is valid until the next call.
func (g *putGroup) newEntry(p *Put) *entry {
	if g.now.IsZero() {
		g.now = g.s.o.Now()
	}
	n := len(g.entries)
	g.entries = slices.Grow(g.entries, 1)[:n+1]
	e := &g.entries[n]
	e.Put, e.first, p.Pending.began, p.inProgress = p, len(g.records), g.now, true
	return e
}

// scannedProperties is what one pass over a message's properties has found.
type scannedProperties struct {
	id                             []byte
	noWait, namesLight, asksToWait bool
}

func scanProperties(props []byte) (found scannedProperties) {
	record.EachProperty(props, func(name, value []byte) bool {
		switch string(name) {
		case record.PropertyUniqueKey:
			found.id = value
		case record.PropertyWait:
			found.noWait = string(value) == "false"
		case record.PropertyInnerMultiDispatch:
			found.namesLight = true
		default:
			found.asksToWait = found.asksToWait || waiting.IsWaitProperty(name)
		}
		return true
	})
	return found
}

// makeDraft checks a message of a put, makes it g.draft, and adds its id to g.ids.
func (g *putGroup) makeDraft(e *entry, index int, found scannedProperties) error {
	s, m, d := g.s, &e.Messages[index], &g.draft
	if err := checkMessage(m, &e.Messages[0]); err != nil {
		return err
	}
	*d = record.Draft{
		Topic: m.Topic, QueueID: e.Pending.QueueID, Flag: m.Flag, SysFlag: m.SysFlag, BornTimestamp: m.BornTimestamp,
		BornHost: m.BornHost, StoreHost: s.o.StoreHost, Body: m.Body, Properties: m.Properties,
		ReconsumeTimes: m.ReconsumeTimes,
	}
	if d.BornTimestamp == 0 {
		d.BornTimestamp = g.now.UnixMilli()
	}
	if !d.BornHost.IsValid() {
		d.BornHost = s.o.StoreHost
	}
	id := found.id
	if id == nil {
		id = s.ids.appendID(make([]byte, 0, idSize), g.now)
		pair := record.AppendProperty(make([]byte, 0, 2*idSize), record.PropertyUniqueKey, string(id))
		g.props = record.AppendProperties(append(g.props[:0], m.Properties...), pair)
		d.Properties = g.props
	}
	if err := s.o.Limits.Validate(d); err != nil {
		return err
	}
	if err := g.prepareDedup(m, &e.check); err != nil {
		return err
	}
	if e.check.Window > 0 {
		g.addResendCount()
	}
	if found.namesLight {
		if err := s.collectLightQueues(d, index, e); err != nil {
			return err
		}
	}
	if found.asksToWait && !e.IsBatch {
		if err := g.divertToWaiting(e); err != nil {
			return err
		}
	}
	g.ids = append(g.ids, id...)
	return nil
}

// divertToWaiting makes g.draft the record of a waiting message, unless it is due. Its light queues get it when it is
// delivered.
func (g *putGroup) divertToWaiting(e *entry) (err error) {
	m, d := &e.Messages[0], &g.draft
	if m.Routed && waiting.HasWaited(m.Properties, g.now.UnixMilli()) {
		if m.PutID == 0 { // without an id the record would count as a delivery that RocketMQ has made
			d.SetPutID(record.NewPutID(), false)
		}
		return nil
	}
	if e.waits, err = g.s.o.Waiting.Divert(d, g.now.UnixMilli(), g.s.o.Limits); err != nil {
		return err
	}
	if e.waits {
		e.light = nil
	}
	if d.Topic == rocketmq.TopicTransactionHalf {
		waiting.SetSerial(d)
	}
	return nil
}

// encode makes g.draft the next record of a put.
func (g *putGroup) encode(e *entry, crc bool) {
	size := record.EncodedSize(&g.draft, crc)
	if size > cap(g.buffer)-len(g.buffer) { // The earlier records stay in the old buffer.
		g.buffer = make([]byte, 0, max(size, min(2*(cap(g.buffer)+size), maxGroupBytes)))
	}
	g.buffer = record.Append(g.buffer, &g.draft, crc)
	g.records, g.idEnds = append(g.records, g.buffer[len(g.buffer)-size:]), append(g.idEnds, len(g.ids))
	e.topic, e.queueID, e.size, e.batch.Records = g.draft.Topic, g.draft.QueueID, e.size+size, g.records[e.first:]
}
