package apps

import (
	"context"
	"math/rand/v2"
	"time"
)

// A slow local transaction takes up to shortTransaction, so it can meet its first check. Now and then it takes up to
// longTransaction, so it can meet the second one too.
const shortTransaction, longTransaction, longTransactionOnceIn = 8 * time.Second, time.Minute, 8

// ending sends the outcome of a transaction, once.
type ending func(ctx context.Context, commit bool) error

// transact runs the local transaction of a half message. end is nil if the send has failed.
func (s *source) transact(ctx context.Context, sending <-chan struct{}, id string, end ending) {
	if end == nil {
		s.o.History.Decide(id, false)
		return
	}
	if s.slowTransactions {
		longest := shortTransaction
		if rand.N(longTransactionOnceIn) == 0 {
			longest = longTransaction
		}
		s.count("slow transactions")
		sleepWhile(ctx, sending, rand.N(longest))
	}
	commit := rand.N(4) > 0
	s.o.History.Decide(id, commit)
	if rand.N(4) == 0 { // the outcome is left to a check
		return
	}
	err := end(ctx, commit)
	s.logf("ends %s; it commits: %t; the error: %v", id, commit, err)
	if commit && err == nil {
		s.o.History.SendCommit(id)
	}
}

// check is the checker of all producers of the stream, which share a database.
func (s *source) check(id string) (commit, known bool) {
	commit, known = s.o.History.Outcome(id)
	if s.producers > 1 {
		s.count("checks among several producers")
	}
	if !known && s.wrongChecker && rand.N(2) == 0 {
		s.logf("answers the check of %s with a rollback, although the transaction still runs", id)
		s.count("wrong answers to checks")
		s.o.History.AnswerWrongly(id)
		return false, true
	}
	s.logf("answers the check of %s; the outcome is known: %t; it commits: %t", id, known, commit)
	return commit, known
}
