package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

// Fate is what the client said of a message.
type Fate uint8

// The fates.
const (
	Maybe  Fate = iota // stored or not: no answer, or fewer copies than asked for
	Stored             // PUT_OK
	Absent             // certainly not stored
)

// The statuses of puts that ended with an error.
const (
	Unknown   = "unknown"
	NotStored = "not stored"
)

// Put is what became of one numbered message.
type Put struct {
	Fate                Fate
	Offset, QueueOffset int64
	Queue               int32
	What                string // status or error
}

// Puts remembers every message that was sent to a topic. Its methods may be called concurrently.
type Puts struct {
	Topic  string
	Queues int   // that take the messages in turn; 0: the storage chooses
	All    []Put // by number; to be read only while no put is under way

	mu       sync.Mutex
	statuses map[string]int
	fates    [Absent + 1]int
}

// Next returns a new message and its number.
func (p *Puts) Next() (int, *client.Message) {
	p.mu.Lock()
	n := len(p.All)
	p.All = append(p.All, Put{What: "no outcome"})
	p.mu.Unlock()
	m := &client.Message{Topic: p.Topic, Body: Body(n), Keys: []string{"n" + strconv.Itoa(n)}}
	if p.Queues > 0 {
		m.QueueId = new(int32(n % p.Queues))
	}
	return n, m
}

// Body has a length of its own for each number, so that records end everywhere in a file.
func Body(n int) []byte {
	return fmt.Appendf(nil, "message %d %s", n, strings.Repeat(string(rune('a'+n%26)), 1+n*7919%700))
}

// Number returns the number of a message whose body is complete.
func Number(m *client.StoredMessage) (n int, _ error) {
	body := m.GetMessage().GetBody()
	if _, err := fmt.Sscanf(string(body), "message %d ", &n); err != nil || n < 0 || !bytes.Equal(body, Body(n)) {
		return -1, fmt.Errorf("the body at offset %d is not what was sent", m.GetOffset())
	}
	return n, nil
}

// Note takes the outcome of a put, and reports whether it is PUT_OK.
func (p *Puts) Note(n int, r *client.Result, err error) bool {
	put := Put{Fate: Absent, What: client.StatusName(r.GetStatus())}
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown):
		put = Put{Fate: Maybe, What: Unknown}
	case err != nil:
		put.What = NotStored
	case r.GetStatus() == client.StatusOK:
		put = Put{Stored, r.GetOffset(), r.GetQueueOffset(), r.GetQueueId(), put.What}
	case client.Stored(r.GetStatus()):
		put.Fate = Maybe
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.statuses == nil {
		p.statuses = map[string]int{}
	}
	p.statuses[put.What]++
	p.fates[put.Fate]++
	if err != nil {
		put.What += ": " + err.Error()
	}
	p.All[n] = put
	return put.Fate == Stored
}

// PutNext puts a new message and reports whether the answer is PUT_OK.
func (p *Puts) PutNext(ctx context.Context, producer *client.Producer) bool {
	n, m := p.Next()
	r, err := producer.Put(ctx, m)
	ok := p.Note(n, r, err)
	if !ok {
		backoff.Sleep(ctx, 10*time.Millisecond) // else a writer hammers a cluster that takes nothing
	}
	return ok
}

// Count returns how many puts have ended with a fate.
func (p *Puts) Count(f Fate) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fates[f]
}

// TakeStatuses returns how often each status was the outcome since the last call.
func (p *Puts) TakeStatuses() (counts map[string]int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	counts, p.statuses = p.statuses, nil
	return counts
}

// Record is a message as a node shows it.
type Record struct {
	Number int
	Offset int64
}

// Image is all queues of a node, by queue and queue offset.
type Image [][]Record

// Read reads a node's queues from their first message.
func (p *Puts) Read(ctx context.Context, node storagev1.MessageServiceClient, queues int) Image {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	img := make(Image, queues)
	for q := 0; q < queues; {
		at := int64(len(img[q]))
		r := must.Get(node.Get(ctx, &client.GetRequest{
			Topic: p.Topic, QueueId: int32(q), QueueOffset: at, MaxMessages: 1024, MaxBytes: 1 << 20,
		}))
		for _, m := range r.GetMessages() {
			got, due := m.GetQueueOffset(), int64(len(img[q]))
			must.Hold(got == due, "queue %d shows queue offset %d where %d is due", q, got, due)
			img[q] = append(img[q], Record{must.Get(Number(m)), m.GetOffset()})
		}
		if end := r.GetMaxQueueOffset(); len(r.GetMessages()) == 0 {
			must.Hold(end <= at, "queue %d has nothing at %d, but it ends at %d: %v", q, at, end, r.GetStatus())
			q++
		}
	}
	return img
}

// Check holds the messages of the node with this name against what the writers got. It also returns how many are there
// without PUT_OK.
func (p *Puts) Check(name string, img Image) (bad Violations, maybes int) {
	const place = "offset %d, queue %d, queue offset %d"
	there := make([]bool, len(p.All))
	for q, records := range img {
		for at, r := range records {
			if r.Number >= len(p.All) {
				bad.Add("%s: message %d, which no client sent, at offset %d", name, r.Number, r.Offset)
				continue
			}
			put := p.All[r.Number]
			if there[r.Number] {
				bad.Add("%s: message %d (%s) stands twice; once at "+place, name, r.Number, put.What, r.Offset, q, at)
			}
			there[r.Number] = true
			switch {
			case put.Fate == Absent:
				bad.Add("%s: message %d (%s) stands at "+place, name, r.Number, put.What, r.Offset, q, at)
			case put.Fate == Maybe:
				maybes++
			case put.Offset != r.Offset || int(put.Queue) != q || put.QueueOffset != int64(at):
				bad.Add("%s: message %d was acknowledged at "+place+" and stands at %d, %d, %d",
					name, r.Number, put.Offset, put.Queue, put.QueueOffset, r.Offset, q, at)
			}
		}
	}
	for n, put := range p.All {
		if put.Fate == Stored && !there[n] {
			bad.Add("%s: message %d was acknowledged at "+place+" and is not there",
				name, n, put.Offset, put.Queue, put.QueueOffset)
		}
	}
	return bad, maybes
}

// Confirmed is the error of a put, or else its status unless that is PUT_OK.
func Confirmed(r *client.Result, err error) error {
	if err == nil && r.GetStatus() != client.StatusOK {
		return fmt.Errorf("a put is answered %s, due is PUT_OK", client.StatusName(r.GetStatus()))
	}
	return err
}
