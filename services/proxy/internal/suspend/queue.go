package suspend

import (
	"sync"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Queue holds the calls whose wait has ended, and resumes them in order. One message or the stop of a server can wake
// thousands of calls, which must not take all CPU and memory at once. A call is in the queue at most once, so the bound
// on waiting calls also bounds the queue. All exported fields are set before the first Add.
type Queue[T any] struct {
	// Resume carries a call on. It may block only for the last call, behind which no other call waits.
	Resume func(call T, last bool)
	// Pause lets other work run each time that Round calls have been resumed.
	Pause func()
	Round int

	mu      sync.Mutex
	due     []T
	running bool // a goroutine takes calls from due
}

// Add has a call resumed soon. It does not block, so the caller may hold locks.
func (q *Queue[T]) Add(call T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.due = append(q.due, call); !q.running {
		q.running = true
		go q.run()
	}
}

// next takes the oldest call. After the last call, the next Add starts a new goroutine.
func (q *Queue[T]) next() (call T, last bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	call = q.due[0]
	clear(q.due[:1])
	q.due = q.due[1:]
	q.running = len(q.due) > 0
	return call, !q.running
}

func (q *Queue[T]) run() {
	grpcx.GrowStack()
	for n := 1; ; n++ {
		call, last := q.next()
		if q.Resume(call, last); last {
			return
		}
		if n%q.Round == 0 {
			q.Pause()
		}
	}
}
