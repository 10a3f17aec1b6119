package sim

import (
	"fmt"
	"hash"
	"hash/fnv"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
)

// maxShown is how many findings of one check the timeline and the result show.
const maxShown = 20

// Result is what a run has played and found.
type Result struct {
	Simulated time.Duration
	// Confirmed counts messages.
	Confirmed int
	judge.Exercised
	// Cases counts what only some runs play, by its name.
	Cases map[string]int
	// Disturbed counts the calls to the bucket that had a mishap.
	Disturbed int
	// Forced counts the forced promotions that have replaced a master without a handover.
	Forced int
	// PeakHeap is the most bytes that were live in the process of a crowd's proxy. It is no part of the history.
	PeakHeap int64
	// Abandoned says that a fault has made a process exit before its goroutines had ended.
	Abandoned bool
	// Digest is a hash of all lines of the timeline. Two runs with the same history have the same digest.
	Digest uint64
	// Faults are the lines of the timeline on the settings, the faults, their healing, and promotions.
	Faults   []string
	Failures []Failure
}

// Failure is the first finding of a check, and the number of all.
type Failure struct {
	judge.Finding
	At    time.Duration
	Count int
	// Further has the texts of the next findings.
	Further []string
}

// String returns a line for each finding that is shown.
func (f Failure) String() string {
	texts := strings.Join(append([]string{f.Text}, f.Further...), "\n    ")
	return fmt.Sprintf("%s (%d times, first at %.3f): %s", f.Check, f.Count, f.At.Seconds(), texts)
}

// timeline puts the lines of all nodes, clients and faults in one order, each with the seconds since the start.
type timeline struct {
	began time.Time
	pid   string // as the services log it; it is no part of the history
	// standInEnded is when a slave last stopped serving consumers, in Unix nanoseconds. No status shows that time.
	standInEnded atomic.Int64

	mu     sync.Mutex // guards the following
	out    io.Writer
	digest hash.Hash64
	result Result
}

func newTimeline(out io.Writer) *timeline {
	digest := fnv.New64a()
	return &timeline{
		began: time.Now(), pid: fmt.Sprint(" pid=", os.Getpid()), out: io.MultiWriter(digest, out), digest: digest,
	}
}

func (t *timeline) write(who, text string) (line string) {
	line = fmt.Sprintf("%9.3f %s: %s", time.Since(t.began).Seconds(), who, strings.Replace(text, t.pid, "", 1))
	_, _ = fmt.Fprintln(t.out, line) // the result does not depend on it
	return line
}

func (t *timeline) log(who, text string) {
	if strings.Contains(text, "no longer serves consumers in place of a master") {
		t.standInEnded.Store(time.Now().UnixNano())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.write(who, text)
}

func (t *timeline) logf(who, format string, args ...any) { t.log(who, fmt.Sprintf(format, args...)) }

// logFault writes a line that the result has too.
func (t *timeline) logFault(what, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.Faults = append(t.result.Faults, t.write(what, fmt.Sprintf(format, args...)))
}

func (t *timeline) countForced() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.Forced++
}

func (t *timeline) notePeakHeap(bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.PeakHeap = bytes
}

func (t *timeline) report(findings ...judge.Finding) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range findings {
		i := slices.IndexFunc(t.result.Failures, func(other Failure) bool { return other.Check == f.Check })
		if i < 0 {
			i = len(t.result.Failures)
			t.result.Failures = append(t.result.Failures, Failure{Finding: f, At: time.Since(t.began)})
		} else if known := &t.result.Failures[i]; known.Count < maxShown {
			known.Further = append(known.Further, f.Text)
		}
		if t.result.Failures[i].Count++; t.result.Failures[i].Count <= maxShown {
			t.write("FAILURE "+string(f.Check), f.Text)
		}
	}
}

func (t *timeline) reportf(c judge.Check, format string, args ...any) {
	t.report(judge.Findingf(c, format, args...))
}
