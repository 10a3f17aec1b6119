package overload

import (
	"container/list"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Every grant is a fraction of what is still free. So the first clients get all that they can use, a crowd converges on
// equal shares, and those that hang always leave something to the others.
const (
	// keptPart says that large answers leave one in so many bytes of the budget to small ones.
	keptPart = 4
	// sharePart says that a client may hold one in so many of the bytes that are free for large answers.
	sharePart = 4
	// smallPart says that an answer is small if it takes at most one in so many of the kept bytes that are free.
	smallPart = 256
	// trifle is how many bytes a client may hold and still count as holding nothing.
	trifle = 64 << 10
	// readsPerUnwritten is how many times its Share.maxUnwritten a client may hold through claims.
	readsPerUnwritten = 4
)

// Answers is the memory for what a proxy writes to its clients. An answer is counted from before its read until it is
// written. All methods may be called concurrently. While no claim waits, they take a lock about twice a second for
// each client.
type Answers struct {
	size   int64
	limits *Limits
	log    *slog.Logger

	used    atomic.Int64
	queued  atomic.Int64 // counts the claims in the queues of all sources.
	isShort atomic.Bool  // A queued claim lacks only memory.

	mu      sync.Mutex // guards the following, and the fields of shares and sources that say so.
	sources []*Source  // has each source with queued claims, in the order of their turns.
	// newestFirst says that the last inspection has ended connections. The older claims then probably come from the
	// same frozen crowd.
	newestFirst bool
	// watched has the clients that have had unwritten answers since the last inspection.
	watched    map[*Share]struct{}
	inspection *time.Timer // is nil while no client is watched.
}

// NewAnswers returns a budget of so many bytes. The limits and the log learn when it is used up.
func NewAnswers(size int64, limits *Limits, log *slog.Logger) *Answers {
	return &Answers{size: size, limits: limits, log: log, watched: map[*Share]struct{}{}}
}

// Used returns the bytes that are reserved or unwritten.
func (a *Answers) Used() int64 { return a.used.Load() }

// forLarge returns the part of the budget that large answers may fill.
func (a *Answers) forLarge() int64 { return a.size - a.size/keptPart }

func (a *Answers) freeForLarge() int64 { return a.forLarge() - a.used.Load() }

// fits reports whether a large answer has room. One that could never fit needs half of the room.
func (a *Answers) fits(n int64) bool { return min(n, a.forLarge()/2) <= a.freeForLarge() }

// Outlet is the connection to a client.
type Outlet interface {
	// Progress returns a number that changes whenever the client takes bytes.
	Progress() uint64
	// Abort ends the connection, and drops what it has not delivered. It may block.
	Abort()
	// String names the client for the log.
	String() string
}

// Share is what one client holds of the budget. It needs no closing. All methods may be called concurrently.
type Share struct {
	answers      *Answers
	outlet       Outlet
	maxUnwritten int64

	held, unwritten atomic.Int64 // The first includes the second, and the reservations.
	claims          atomic.Int32 // counts the claims that wait.
	isWatched       atomic.Bool
	wasEmpty        atomic.Bool // All was written at some time since the last inspection.

	// Answers.mu guards the following.
	deferred list.List // has each *claim that waits for the client's earlier claims or answers.
	isQueued bool      // One of its claims is in a queue.
	progress uint64
	// movedAt is when the client was last seen to take bytes, and slowAt when it was last seen to lag behind.
	movedAt, slowAt time.Time
}

// NewShare returns the share of a client. Nothing is read for the client while maxUnwritten bytes wait for it; 0: only
// the budget bounds that.
func (a *Answers) NewShare(to Outlet, maxUnwritten int64) *Share {
	if maxUnwritten == 0 {
		maxUnwritten = a.size
	}
	return &Share{answers: a, outlet: to, maxUnwritten: maxUnwritten}
}

// Queued counts the bytes of an answer until Written. The answer exists already, so this cannot fail.
func (s *Share) Queued(n int64) {
	s.take(n)
	if s.unwritten.Add(n) == n {
		s.wasEmpty.Store(true)
	}
	if !s.isWatched.Load() {
		s.answers.watch(s)
	}
}

// Written undoes Queued for bytes that have left the process, or that never will.
func (s *Share) Written(n int64) {
	s.unwritten.Add(-n)
	s.give(n)
}

// Unwritten returns the bytes that wait for the client.
func (s *Share) Unwritten() int64 { return s.unwritten.Load() }

// IsOverdrawn reports whether answers without a reservation have overfilled the budget, and this client has some.
func (s *Share) IsOverdrawn() bool {
	return s.unwritten.Load() > trifle && s.answers.used.Load() > s.answers.size
}

func (s *Share) take(n int64) {
	s.held.Add(n)
	s.answers.used.Add(n)
}

func (s *Share) give(n int64) {
	if s.take(-n); s.claims.Load() > 0 || s.answers.queued.Load() > 0 {
		s.advance()
	}
}

// advance grants the claims for which there is room now.
func (s *Share) advance() {
	s.answers.mu.Lock()
	defer s.answers.mu.Unlock()
	s.advanceClaims()
	s.answers.grantClaims()
}

// smallOffer returns the size up to which an answer is small, and may use the part that is kept for that. The bytes
// of small reads under way, `reading`, count as used once more.
func (s *Share) smallOffer(reading int64) int64 {
	if s.unwritten.Load() > trifle {
		return 0
	}
	a := s.answers
	return (min(a.size-a.used.Load(), a.size/keptPart) - reading) / smallPart
}

// largeOffer returns how many further bytes the client can have without harm to anyone.
func (s *Share) largeOffer() int64 {
	if !s.mayOvertake() {
		return 0
	}
	return s.answers.freeForLarge()/sharePart - s.held.Load()
}

// mayOvertake reports whether a large answer may do without a claim.
func (s *Share) mayOvertake() bool {
	return !s.answers.isShort.Load() && s.claims.Load() == 0 && s.unwritten.Load() < s.maxUnwritten
}

// isWithinShare reports whether a client that holds so many bytes may ask for n more.
func (s *Share) isWithinShare(held, n int64) bool {
	return held <= trifle || s.unwritten.Load() < s.maxUnwritten &&
		held+n <= min(s.answers.freeForLarge()/sharePart, readsPerUnwritten*s.maxUnwritten)
}
