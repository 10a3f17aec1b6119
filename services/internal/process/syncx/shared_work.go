package syncx

import (
	"context"
	"sync"
	"time"
)

// SharedWork lets many callers that need the same work at about the same time have it done once. The zero value is
// ready, and its methods may be called concurrently.
type SharedWork[K comparable] struct {
	mu   sync.Mutex
	runs map[K]*sharedRun
}

type sharedRun struct {
	done        chan struct{}
	err         error
	isAbandoned bool // It has failed after the end of its caller's context, which says nothing to other callers.
}

// Do calls work, unless the work of that key is under way or still valid: it then returns the result of that run. work
// says for how long its success is valid. A failure is not kept.
func (s *SharedWork[K]) Do(ctx context.Context, key K, work func() (validFor time.Duration, _ error)) error {
	run, isNew := s.join(key)
	for ; !isNew; run, isNew = s.join(key) {
		select {
		case <-run.done:
			if !run.isAbandoned {
				return run.err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer close(run.done)
	var validFor time.Duration
	if validFor, run.err = work(); run.err == nil && validFor > 0 {
		time.AfterFunc(validFor, func() { s.forget(key) })
	} else {
		run.isAbandoned = run.err != nil && ctx.Err() != nil
		s.forget(key)
	}
	return run.err
}

func (s *SharedWork[K]) join(key K) (_ *sharedRun, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runs == nil {
		s.runs = map[K]*sharedRun{}
	}
	if isNew = s.runs[key] == nil; isNew {
		s.runs[key] = &sharedRun{done: make(chan struct{})}
	}
	return s.runs[key], isNew
}

func (s *SharedWork[K]) forget(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.runs, key)
}
