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
			views := s.pullers.take(r) // a client that acts on a view must find the roster at its proxy
			for _, roster := range s.pullers.takeRosters(r, s.now()) {
				err = cmp.Or(err, stream.Send(&pullerNews{News: &configsyncv1.RelayPullersResponse_Roster{Roster: roster}}))
			}
			for _, view := range views {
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
		if err == nil {
			err = s.takeNews(r, req)
		}
		if err != nil {
			return err
		}
	}
}

// takeNews carries out one message of a proxy.
func (s *session) takeNews(r *relay, req *configsyncv1.RelayPullersRequest) error {
	switch note, report, roster := req.GetNote(), req.GetReport(), req.GetRoster(); {
	case note != nil:
		if note.GetLeftGroup() != "" {
			s.pullers.unregister(note.GetLeftGroup(), note.GetClientId(), s.now())
		}
		s.pullers.pass(r, note)
	case report != nil:
		if len(report.GetTopics()) == 0 {
			report.Topics = shownTopics(report.GetPullers())
		}
		if err := checkReport(report); err != nil {
			return err
		}
		return s.pullers.report(r, report, s.now())
	case roster != nil:
		if err := checkRoster(roster); err != nil {
			return err
		}
		return s.pullers.inheritRoster(r, roster, s.now())
	case req.GetProgress() != nil:
		s.takeProgress(req.GetProgress())
	case req.GetProxy() != 0:
		s.pullers.introduce(r, req.GetProxy(), s.now())
	}
	return nil
}

func checkRoster(roster *configsyncv1.PullerRoster) error {
	report := &configsyncv1.PullerReport{Group: roster.GetGroup(), Locks: roster.GetLocks()}
	for _, m := range roster.GetMembers() {
		report.Pullers = append(report.Pullers, cmp.Or(m.GetPuller(), &configsyncv1.Puller{}))
	}
	return checkReport(report)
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
