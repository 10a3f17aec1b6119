package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
)

var protocols = map[string]string{grpcClient: "gRPC", classicClient: "the classic protocol"}

// progress follows a history that is too long to be read again and again.
type progress struct {
	file   string
	offset int64

	groups   map[string]*orderedGroup
	disorder []string
	// consumed and failed have the deliveries to the other groups.
	consumed, failed map[delivery]bool
}

// orderedGroup is what a group has consumed of streams whose numbers begin at 0.
type orderedGroup struct {
	next          map[string]int // by stream
	done, repeats int
	first, last   time.Time
}

func newProgress(file string) *progress {
	p := &progress{
		file: file, groups: map[string]*orderedGroup{}, consumed: map[delivery]bool{}, failed: map[delivery]bool{},
	}
	for _, name := range clientNames {
		p.groups[name+"-fifo"] = &orderedGroup{next: map[string]int{}}
	}
	return p
}

// read takes the new lines.
func (p *progress) read() {
	f, err := os.Open(p.file)
	if errors.Is(err, fs.ErrNotExist) {
		return // no client has begun
	}
	defer must.Get(f, err).Close() //nolint:errcheck // only read
	must.Get(f.Seek(p.offset, io.SeekStart))
	for lines := bufio.NewReader(f); ; {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return
		}
		p.offset += int64(len(must.Get(line, err)))
		p.add(parseNote(line))
	}
}

// add allows repeats, as a new master may lack the newest offsets.
func (p *progress) add(at time.Time, what string, d delivery) {
	switch g := p.groups[d.group]; {
	case what == "failed":
		p.failed[d] = true
	case what != "consumed":
	case g == nil:
		p.consumed[d] = true
	case d.number < g.next[d.stream]:
		g.repeats++
	default:
		if d.number > g.next[d.stream] {
			p.disorder = append(p.disorder, fmt.Sprint(d, ", due is ", g.next[d.stream]))
		}
		if g.done == 0 {
			g.first = at
		}
		g.done, g.last = g.done+d.number+1-g.next[d.stream], at
		g.next[d.stream] = d.number + 1
	}
}

// span returns how far the slower and the faster ordered group have come.
func (p *progress) span() (least, most int) {
	a, b := p.groups[grpcClient+"-fifo"].done, p.groups[classicClient+"-fifo"].done
	return min(a, b), max(a, b)
}

func (p *progress) String() string {
	return fmt.Sprintf("%d messages by gRPC, %d classic",
		p.groups[grpcClient+"-fifo"].done, p.groups[classicClient+"-fifo"].done)
}

// patiently repeats a call until it succeeds. The catalogue of a year can take minutes.
func patiently[T any](ctx context.Context, what string, call func(context.Context) (T, error)) (T, error) {
	limit := wait.Limit{Patience: 5 * cluster.Patience, Pause: 10 * time.Millisecond}
	return wait.Status(ctx, limit, what, call, func(T) bool { return true })
}
