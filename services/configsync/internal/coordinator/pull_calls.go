package coordinator

import (
	"cmp"
	"context"
	"errors"
	"io"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

type (
	pullerStream = configsyncv1.CoordinatorService_RelayPullersServer
	pullerNews   = configsyncv1.RelayPullersResponse
)

// RelayPullers implements CoordinatorService.
func (c *Coordinator) RelayPullers(stream pullerStream) error {
	s, err := c.serving(stream.Context())
	if err != nil {
		return err
	}
	r := s.pullers.connect()
	defer func() { s.pullers.disconnect(r, s.now()) }()
	ended := make(chan error, 1)
	go func() { ended <- s.listen(r, stream) }() // ends with the stream, which ends when this handler has returned
	err = stream.Send(&pullerNews{News: &configsyncv1.RelayPullersResponse_Epoch{Epoch: s.epoch}, Serving: s.identity})
	for err == nil {
		select {
		case <-r.news:
			for _, view := range s.pullers.take(r) {
				err = cmp.Or(err, stream.Send(&pullerNews{News: &configsyncv1.RelayPullersResponse_View{View: view}}))
			}
		case note := <-r.notes:
			r.noteBytes.Add(-int64(len(note.GetContent())))
			err = stream.Send(&pullerNews{News: &configsyncv1.RelayPullersResponse_Note{Note: note}})
		case err = <-ended:
		case <-s.done:
			err = errChanging
		case <-stream.Context().Done():
			err = context.Cause(stream.Context())
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *session) listen(r *relay, stream pullerStream) error {
	for {
		req, err := stream.Recv()
		if note := req.GetNote(); note != nil {
			s.pullers.pass(r, note)
		} else if report := req.GetReport(); report != nil {
			if err = checkReport(report); err == nil {
				err = s.pullers.report(r, report, s.now())
			}
		}
		if err != nil {
			return err
		}
	}
}

// checkReport also shortens what is only shown.
func checkReport(report *configsyncv1.PullerReport) error {
	err := entry.ValidateGroupName(report.GetGroup())
	for _, p := range report.GetPullers() {
		err = cmp.Or(err, checkPuller(p.GetClientId(), true),
			within("pullers.subscriptions", len(p.GetSubscriptions()), 0, maxKept))
		p.Address, p.Language = shown(p.GetAddress()), shown(p.GetLanguage())
		p.ConsumeType, p.ConsumeFrom = shown(p.GetConsumeType()), shown(p.GetConsumeFrom())
		for _, sub := range p.GetSubscriptions() {
			sub.Topic, sub.Expression = shown(sub.GetTopic()), shown(sub.GetExpression())
		}
	}
	for _, l := range report.GetLocks() {
		err = cmp.Or(err, checkPuller(l.GetClientId(), true), checkQueue(l.GetQueue()))
		l.Address = shown(l.GetAddress())
	}
	return err
}

func checkQueue(q *configsyncv1.TopicQueue) error {
	return cmp.Or(entry.ValidateTopicName(q.GetTopic()), within("queue_id", q.GetQueueId(), 0, entry.MaxQueues-1))
}

// LockQueues implements CoordinatorService.
func (c *Coordinator) LockQueues(
	ctx context.Context, req *configsyncv1.LockQueuesRequest,
) (*configsyncv1.LockQueuesResponse, error) {
	s, err := c.serving(ctx)
	err = cmp.Or(err, entry.ValidateGroupName(req.GetGroup()), checkPuller(req.GetClientId(), true),
		within("queues", len(req.GetQueues()), 0, 1<<16))
	for _, q := range req.GetQueues() {
		err = cmp.Or(err, checkQueue(q))
	}
	if err != nil {
		return nil, err
	}
	req.Address = shown(req.GetAddress())
	if !s.server.keepsOrder() && !req.GetUnlock() {
		return nil, errLocksUnknown.WithMsg("the broker group has no master, and ordered queues wait for one")
	}
	held, err := s.pullers.lock(req, s.now())
	s.pullers.watchOffsets(req.GetGroup(), held, s.o.Tables.Snapshot(entry.ConsumerOffsets), s.now())
	return &configsyncv1.LockQueuesResponse{Held: held}, cmp.Or(err, s.kept())
}
