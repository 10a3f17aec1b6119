package pulls

import (
	"container/list"
	"context"
	"sync"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// dividedBudget is divided equally among the broker groups that use it. A group that hangs cannot give back what it
// took while it was alone, so the others may together exceed the budget by half, and each may always take one amount.
type dividedBudget struct {
	size int64
	// startsSlowly makes a share begin as if all broker groups used the budget, and grow by what it gives back. Of many
	// groups that begin together, the first would otherwise start more reads than its part of a link can carry.
	startsSlowly bool

	mu     sync.Mutex // It guards the following fields, and all shares.
	used   int64
	users  int64 // It counts the shares that hold something.
	shares []*budgetShare
}

// budgetShare is a broker group's part of a dividedBudget. Its methods may be called concurrently.
type budgetShare struct {
	budget    *dividedBudget
	used      int64
	givenBack int64     // It counts from the time when the share was last idle.
	waiting   list.List // It has a *budgetClaim for each waiter, the oldest first.
}

type budgetClaim struct {
	amount  int64
	granted func()
}

// newShare must not be called once the budget is in use.
func (b *dividedBudget) newShare() *budgetShare {
	s := &budgetShare{budget: b}
	b.shares = append(b.shares, s)
	return s
}

// limitLocked returns how much a share that is in use may hold.
func (s *budgetShare) limitLocked() int64 {
	b := s.budget
	if b.startsSlowly {
		return min(b.size/b.users, b.size/int64(len(b.shares))+s.givenBack)
	}
	return b.size / b.users
}

func (s *budgetShare) tryTakeLocked(amount int64) bool {
	b := s.budget
	if s.used == 0 {
		b.users++
	} else if s.used+amount > s.limitLocked() || b.used+amount > b.size*3/2 {
		return false
	}
	s.used += amount
	b.used += amount
	return true
}

// tryTake takes a positive amount if that needs no wait.
func (s *budgetShare) tryTake(amount int64) bool {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	return s.waiting.Len() == 0 && s.tryTakeLocked(amount)
}

// takeLater takes a positive amount after all earlier claims, and then calls granted under the budget's lock.
func (s *budgetShare) takeLater(amount int64, granted func()) *list.Element {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	place := s.waiting.PushBack(&budgetClaim{amount, granted})
	s.grantLocked()
	return place
}

// take waits for a positive amount, and returns false if ctx ends first.
func (s *budgetShare) take(ctx context.Context, amount int64) (taken bool) {
	if s.tryTake(amount) {
		return true
	}
	granted := make(chan struct{})
	place := s.takeLater(amount, func() { close(granted) })
	select {
	case <-granted:
	case <-ctx.Done():
	}
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	s.waiting.Remove(place)
	s.grantLocked()
	return syncx.IsClosed(granted)
}

func (s *budgetShare) hasWaiters() bool {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	return s.waiting.Len() > 0
}

// give returns an amount that was taken.
func (s *budgetShare) give(amount int64) {
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= amount
	s.givenBack += amount
	if s.used -= amount; s.used == 0 {
		b.users--
	}
	s.grantLocked() // If it still has waiters, it must count as a user before the others get more.
	if s.used == 0 {
		s.givenBack = 0
	}
	for _, other := range b.shares {
		other.grantLocked()
	}
}

func (s *budgetShare) grantLocked() {
	for first := s.waiting.Front(); first != nil; first = s.waiting.Front() {
		claim, _ := first.Value.(*budgetClaim)
		if !s.tryTakeLocked(claim.amount) {
			return
		}
		s.waiting.Remove(first)
		claim.granted()
	}
}
