package clienttest

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// waiter is a delayed or half message.
type waiter struct {
	id      string // recall handle or transaction id
	message *storagev1.Message
	half    bool
	outcome storagev1.TransactionOutcome // of a delayed message: commit is delivered, rollback is recalled
	checks  int32
	asked   bool // a check is to be sent
	// provisional says that a check has rolled it back, which a commit overrides.
	provisional bool
}

const (
	waits     = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_UNSPECIFIED
	delivered = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
	dropped   = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_ROLLBACK
)

// accept stores a message, or keeps it back where its properties ask for that.
func (s *Storage) accept(m *storagev1.Message) *storagev1.PutResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := m.GetProperties()
	w := &waiter{id: fmt.Sprintf("W-%d", len(s.waiters)), message: m, half: p["TRAN_MSG"] == "true"}
	r := &storagev1.PutResult{QueueId: m.GetQueueId(), QueueOffset: -1, MessageId: w.messageID()}
	switch {
	case w.half:
		r.TransactionId = w.id
	case p["TIMER_DELIVER_MS"]+p["TIMER_DELAY_MS"]+p["TIMER_DELAY_SEC"] != "":
		r.RecallHandle = w.id
	case p["DELAY"] == "" || p["DELAY"] == "0":
		return s.store(m)
	}
	s.waiters = append(s.waiters, w)
	return r
}

func (w *waiter) messageID() string {
	if id := w.message.GetProperties()[record.PropertyUniqueKey]; id != "" {
		return id
	}
	return "ID" + w.id
}

// Elapse lets the time of everything that waits come: delayed messages are delivered, and each open transaction is
// checked once, as soon as a producer of its group listens.
func (s *Storage) Elapse() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.waiters {
		w.asked = w.half && w.outcome == waits
		if !w.half {
			s.end(w, delivered)
		}
	}
	s.wake()
}

// OnDecision lets f fail a Recall or EndTransaction after it was carried out. f must not call the Storage.
func (s *Storage) OnDecision(f func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onDecision = f
}

// end reports whether w has this outcome: the first one holds.
func (s *Storage) end(w *waiter, outcome storagev1.TransactionOutcome) bool {
	if w.outcome == waits {
		w.outcome = outcome
		if outcome == delivered {
			s.store(w.message)
		}
	}
	return w.outcome == outcome
}

// decide calls f, locked, with the waiting message of this id, or nil.
func (s *Storage) decide(id string, f func(*waiter) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.writable(); err != nil {
		return err
	}
	var found *waiter
	for _, w := range s.waiters {
		if w.id == id {
			found = w
		}
	}
	if err := f(found); err != nil || s.onDecision == nil {
		return err
	}
	return s.onDecision()
}

// Recall implements DeliveryService.
func (s *Storage) Recall(_ context.Context, req *storagev1.RecallRequest) (*storagev1.RecallResponse, error) {
	resp := &storagev1.RecallResponse{}
	return resp, s.decide(req.GetRecallHandle(), func(w *waiter) error {
		switch {
		case w == nil || w.half || w.message.GetTopic() != req.GetTopic():
			return errdefs.New(errdefs.NotFound, "MESSAGE_NOT_FOUND", "the handle names no message")
		case !s.end(w, dropped):
			return errdefs.New(errdefs.FailedPrecondition, "RECALL_TOO_LATE", "the time of the message has come")
		}
		resp.MessageId = w.messageID()
		return nil
	})
}

// EndTransaction implements DeliveryService.
func (s *Storage) EndTransaction(
	_ context.Context, req *storagev1.EndTransactionRequest,
) (*storagev1.EndTransactionResponse, error) {
	return &storagev1.EndTransactionResponse{}, s.decide(req.GetTransactionId(), func(w *waiter) error {
		switch {
		case req.GetOutcome() == waits:
			return errdefs.Invalid("outcome", "is missing")
		case w == nil || !w.half:
			return errdefs.New(errdefs.NotFound, "TRANSACTION_NOT_FOUND", "the id names no half message")
		case w.message.GetProperties()["PGROUP"] != req.GetProducerGroup():
			return errdefs.New(errdefs.PermissionDenied, "WRONG_PRODUCER_GROUP", "another producer group has sent the message")
		case w.outcome == waits && req.GetOutcome() == dropped:
			w.provisional = req.GetFromCheck()
		case w.provisional && req.GetOutcome() == delivered:
			w.outcome, w.provisional = waits, false
		}
		if !s.end(w, req.GetOutcome()) {
			return errdefs.New(errdefs.FailedPrecondition, "TRANSACTION_ENDED", "the transaction has the other outcome")
		}
		return nil
	})
}

// CheckTransactions implements DeliveryService.
func (s *Storage) CheckTransactions(
	req *storagev1.CheckTransactionsRequest, stream grpc.ServerStreamingServer[storagev1.CheckTransactionsResponse],
) error {
	if req.GetProducerGroup() == "" {
		return errdefs.Invalid("producer_group", "is empty")
	}
	if err := s.checkWritable(); err != nil {
		return err
	}
	if err := stream.Send(&storagev1.CheckTransactionsResponse{}); err != nil {
		return err
	}
	return s.sendChecks(stream.Context(),
		func(group string) (string, bool) { return "", group == req.GetProducerGroup() },
		func(check *storagev1.RelayChecksResponse) error { return stream.Send(check.GetCheck()) })
}

// RelayChecks implements DeliveryService. A check goes to any live producer of its group.
func (s *Storage) RelayChecks(stream storagev1.DeliveryService_RelayChecksServer) error {
	live := map[string][]string{} // s.mu guards it
	go func() {                   // It ends with the stream.
		for req, err := stream.Recv(); err == nil; req, err = stream.Recv() {
			s.mu.Lock()
			if p := req.GetLive(); p != nil {
				live[p.GetId()] = p.GetGroups()
			}
			delete(live, req.GetGone())
			s.wake()
			s.mu.Unlock()
		}
	}()
	return s.sendChecks(stream.Context(), func(group string) (string, bool) {
		for id, groups := range live {
			if slices.Contains(groups, group) {
				return id, true
			}
		}
		return "", false
	}, stream.Send)
}

func (s *Storage) checkWritable() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writable()
}

// sendChecks sends each due check for whose group producerOf, which runs with the lock, finds a producer.
func (s *Storage) sendChecks(
	ctx context.Context, producerOf func(group string) (id string, found bool),
	send func(*storagev1.RelayChecksResponse) error,
) error {
	for {
		var checks []*storagev1.RelayChecksResponse
		s.mu.Lock()
		changed, err := s.changed, s.writable()
		for _, w := range s.waiters {
			if id, found := producerOf(w.message.GetProperties()["PGROUP"]); err == nil && w.asked && found {
				w.asked, w.checks = false, w.checks+1
				check := &storagev1.CheckTransactionsResponse{
					TransactionId: w.id, Message: &storagev1.StoredMessage{Message: w.message}, Check: w.checks,
				}
				checks = append(checks, &storagev1.RelayChecksResponse{ProducerId: id, Check: check})
			}
		}
		s.mu.Unlock()
		for i := 0; i < len(checks) && err == nil; i++ {
			err = send(checks[i])
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
