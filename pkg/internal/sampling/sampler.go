package sampling

import (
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
)

// Rules say which traces a process begins.
type Rules struct {
	Ratio     float64
	PerSecond int // bounds the traces that Ratio chooses; 0: no bound
	NoEvents  bool
}

// Sampler applies Rules for all services of a process. Its methods may be called concurrently.
type Sampler struct {
	rules Rules
	drawn *rate.Limiter

	mu     sync.Mutex
	events map[string]*rate.Limiter // by the span's name, so that a flapping link does not hide an election
}

// New returns a sampler.
func New(r Rules) *Sampler {
	return &Sampler{
		rules: r, drawn: rate.NewLimiter(rate.Limit(r.PerSecond), r.PerSecond), events: map[string]*rate.Limiter{},
	}
}

func (s *Sampler) draw() bool {
	return rand.Float64() < s.rules.Ratio && (s.rules.PerSecond == 0 || s.drawn.Allow())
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
