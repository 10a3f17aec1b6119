package sampling

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// A process begins eventBurst traces of one kind of event at once, and then one in each eventInterval.
	eventBurst    = 20
	eventInterval = 10 * time.Second
	// maxEventKinds bounds the memory for the names of events, which callers of unknown methods can choose.
	maxEventKinds = 1024
	// defaultLatePerSecond bounds the traces of slow and failed sends where Rules set no bound, as an overload makes
	// all sends slow.
	defaultLatePerSecond = 100
)

// Rules say which traces a process begins.
type Rules struct {
	Ratio     float64
	PerSecond int           // It bounds the traces that Ratio chooses, together with the late ones. 0 is no bound for the former.
	SlowSend  time.Duration // A send that takes so long gets a late trace, unless this is 0.
	NoEvents  bool          // Neither rare events nor late traces are recorded.
}

// Sampler applies Rules for all services of a process. Its methods may be called concurrently.
type Sampler struct {
	rules Rules
	sends *rate.Limiter
	// keptForLate is how many of the limiter's tokens the ratio leaves, so that it never crowds a slow send out.
	keptForLate int

	mu     sync.Mutex
	events map[string]*rate.Limiter // by the span's name, so that a flapping link does not hide an election
}

// New returns a sampler.
func New(r Rules) *Sampler {
	perSecond := cmp.Or(r.PerSecond, defaultLatePerSecond)
	kept := 1 + perSecond/10
	return &Sampler{
		rules: r, sends: rate.NewLimiter(rate.Limit(perSecond), perSecond+kept), keptForLate: kept,
		events: map[string]*rate.Limiter{},
	}
}

func (s *Sampler) draw() bool {
	return rand.Float64() < s.rules.Ratio &&
		(s.rules.PerSecond == 0 || s.sends.Tokens() >= float64(s.keptForLate+1) && s.sends.Allow())
}

func (s *Sampler) allowLate(took time.Duration, failed bool) bool {
	slow := s.rules.SlowSend > 0 && took >= s.rules.SlowSend
	return (slow || failed) && !s.rules.NoEvents && s.sends.Allow()
}

func (s *Sampler) allowEvent(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.events[name] == nil {
		if len(s.events) >= maxEventKinds {
			clear(s.events)
		}
		s.events[name] = rate.NewLimiter(rate.Every(eventInterval), eventBurst)
	}
	return !s.rules.NoEvents && s.events[name].Allow()
}
