package suspend

import (
	"sync"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Queue holds the calls whose wait has ended, and resumes them in order. One message or the stop of a server can wake
// thousands of calls, which must not take all CPU and memory at once. A call is in the queue at most once, so the bound
// on waiting calls also bounds the queue. All exported fields are set before the first Add.
type Queue[T any] struct {
	// Resume carries on the calls of one entry, and returns their number. It may block only for the last entry, behind
	// which no other call waits.
	Resume func(entry T, last bool) (calls int)
	// Pause lets other work run each time that Round calls have been resumed.
	Pause func()
	Round int

	mu      sync.Mutex
	due     []T
	running bool // a goroutine takes calls from due
}

// Add has the calls of an entry resumed soon. It does not block, so the caller may hold locks.
func (q *Queue[T]) Add(entry T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.due = append(q.due, entry); !q.running {
		q.running = true
		go q.run()
	}
}

// next takes the oldest entry. After the last entry, the next Add starts a new goroutine.
func (q *Queue[T]) next() (entry T, last bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	entry = q.due[0]
	clear(q.due[:1])
	q.due = q.due[1:]
	q.running = len(q.due) > 0
	return entry, !q.running
}

func (q *Queue[T]) run() {
	grpcx.GrowStack()
	for resumed := 0; ; {
		entry, last := q.next()
		if resumed += q.Resume(entry, last); last {
			return
		}
		for ; resumed >= q.Round; resumed -= q.Round {
			q.Pause()
		}
	}
}
