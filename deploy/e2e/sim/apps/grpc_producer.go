package apps

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// grpcProducer takes the queues of its route in turn. They give it only its endpoints, as the proxy chooses the real
// queue.
type grpcProducer struct {
	*grpcClient
	source *source

	// turn and sessions belong to the goroutine that sends. A session serves further endpoints, by their addresses.
	turn     int
	sessions map[string]*grpcProducer
	// opened are the sessions that run is to keep.
	opened chan *grpcProducer
}

func (s *source) newGRPCProducer(c client) *grpcProducer {
	topics := []*v2.Resource{resource(s.stream.Topic)}
	p := &grpcProducer{source: s, grpcClient: newGRPCClient(c, s.stream.Topic, &v2.Settings{
		ClientType: v2.ClientType_PRODUCER.Enum(),
		PubSub:     &v2.Settings_Publishing{Publishing: &v2.Publishing{Topics: topics}},
	})}
	p.obey, p.sessions, p.opened = p.answerCheck, map[string]*grpcProducer{}, make(chan *grpcProducer)
	return p
}

func (p *grpcProducer) run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { p.runBeside(ctx, func(ctx context.Context) { <-ctx.Done() }) })
	for {
		select {
		case session := <-p.opened:
			all.Go(func() {
				defer session.channel.close()
				runUntil(ctx, session.sendHeartbeats, func() { session.keepStream(ctx, func() {}) })
			})
		case <-ctx.Done():
			return
		}
	}
}

// sessionOf returns the client for the endpoints of a queue, which has a channel, a stream and heartbeats of its own.
func (p *grpcProducer) sessionOf(q *v2.MessageQueue) *grpcProducer {
	var addresses []string
	for _, a := range q.GetBroker().GetEndpoints().GetAddresses() {
		addresses = append(addresses, fmt.Sprint(a.GetHost(), ":", a.GetPort()))
	}
	if slices.Equal(addresses, p.o.Proxies) {
		return p
	}
	key := fmt.Sprint(addresses)
	if p.sessions[key] == nil {
		p.count("further endpoints of gRPC producers")
		p.sessions[key] = p.source.newGRPCProducer(p.client)
		p.sessions[key].channel = newChannel(p.client, addresses)
		p.opened <- p.sessions[key]
	}
	return p.sessions[key]
}

// candidates returns the sessions for the tries of a send, one for each broker name. It leaves out the isolated ones,
// unless all are.
func (p *grpcProducer) candidates() (all []*grpcProducer) {
	queues, named := p.queues(v2.Permission_WRITE), map[string]bool{}
	p.turn++
	for i := range queues {
		if q := queues[(p.turn+i)%len(queues)]; !named[q.GetBroker().GetName()] {
			named[q.GetBroker().GetName()], all = true, append(all, p.sessionOf(q))
		}
	}
	working := slices.DeleteFunc(slices.Clone(all), func(s *grpcProducer) bool { return s.isolated.Load() })
	if len(working) > 0 {
		return working
	}
	return all
}

// send gives each try its own timeout. A transactional message has only one try.
func (p *grpcProducer) send(ctx context.Context, messages []outgoing) (_ ending, err error) {
	candidates := p.candidates()
	if len(candidates) == 0 {
		return nil, errNoQueue
	}
	req := &v2.SendMessageRequest{}
	for _, m := range messages {
		req.Messages = append(req.Messages, p.encode(m))
	}
	for try := 0; try == 0 || try < tries && !messages[0].Transactional; try++ {
		p.noteTry(messages)
		at := candidates[try%len(candidates)]
		var resp *v2.SendMessageResponse
		if resp, err = invoke(ctx, at.grpcClient, at.proxy().SendMessage, req); err == nil {
			transaction := resp.GetEntries()[0].GetTransactionId()
			return func(ctx context.Context, commit bool) error {
				return at.end(ctx, messages[0].ID, transaction, commit, v2.TransactionSource_SOURCE_CLIENT)
			}, nil
		}
		at.isolated.Store(true)
	}
	return nil, err
}

func (p *grpcProducer) encode(m outgoing) *v2.Message {
	system := &v2.SystemProperties{
		MessageId: m.ID, MessageType: p.source.stream.Type, BornTimestamp: timestamppb.Now(),
		BodyEncoding: v2.Encoding_IDENTITY, Tag: new(m.tag()),
	}
	switch system.GetMessageType() {
	case v2.MessageType_FIFO:
		system.MessageGroup = &m.Key
	case v2.MessageType_LITE:
		system.LiteTopic = &m.Key
	case v2.MessageType_PRIORITY:
		system.Priority = new(int32(m.Priority))
	case v2.MessageType_DELAY:
		system.DeliveryTimestamp = timestamppb.New(m.Due)
	default:
	}
	return &v2.Message{
		Topic: resource(m.Topic), SystemProperties: system, Body: m.body,
		UserProperties: map[string]string{tagProperty: m.tag()},
	}
}

func (p *grpcProducer) end(ctx context.Context, id, transaction string, commit bool, from v2.TransactionSource) error {
	req := &v2.EndTransactionRequest{
		Topic: resource(p.topic), MessageId: id, TransactionId: transaction, Source: from,
		Resolution: v2.TransactionResolution_ROLLBACK,
	}
	if commit {
		req.Resolution = v2.TransactionResolution_COMMIT
	}
	_, err := invoke(ctx, p.grpcClient, p.proxy().EndTransaction, req)
	return err
}

func (p *grpcProducer) answerCheck(ctx context.Context, command *v2.TelemetryCommand) {
	check := command.GetRecoverOrphanedTransactionCommand()
	if check == nil {
		return
	}
	id := IDOf(check.GetMessage().GetBody())
	if commit, known := p.source.check(id); known {
		if err := p.end(ctx, id, check.GetTransactionId(), commit, v2.TransactionSource_SOURCE_SERVER_CHECK); err != nil {
			p.logf("cannot answer the check of %s: %v", id, err)
		}
	}
}
