package roster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// The first call waits for silent addresses for surveyTimeout at most, and for stragglerWait after the first answer.
const (
	surveyTimeout = 2 * time.Second
	stragglerWait = time.Second
)

// Options say which broker group is expected. The zero value expects none.
type Options struct {
	// Name is the expected brokerName: a group that has it wins over any majority. Where no node has it, the group
	// with most addresses is taken; without a majority, only if its master misses as many nodes as are silent.
	Name string
	// NameIsDefault: the operator has not chosen Name, so it only breaks a tie.
	NameIsDefault bool
	// OtherNames names groups that the caller lists elsewhere. Such a group is chosen only with a majority.
	OtherNames []string
}

// Ask asks one node for its status, and passes the answer to Note.
type Ask func(context.Context) error

// Roster knows to which broker group each node belongs. Its methods may be called concurrently.
type Roster struct {
	o        Options
	surveys  singleflight.Group
	surveyed atomic.Bool
	// refusals has each node that has answered, with nil for those that are used.
	refusals atomic.Pointer[map[string]error]

	mu      sync.Mutex // guards the following
	listed  []entry
	reports map[string]Report
	verdict verdict
}

// New makes a roster without addresses.
func New(o Options) *Roster {
	r := &Roster{o: o, reports: map[string]Report{}}
	r.refusals.Store(&map[string]error{})
	return r
}

// Add lists an address, unless it is listed. Clients call it when they are made.
func (r *Roster) Add(addr string, storage bool, ask Ask) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.ContainsFunc(r.listed, func(e entry) bool { return e.addr == addr }) {
		r.listed = append(r.listed, entry{addr, storage, ask})
	}
}

// Note records what the node at addr has said of itself.
func (r *Roster) Note(addr string, report Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, known := r.reports[addr]; known && old == report || len(r.listed) == 0 {
		return
	}
	r.reports[addr] = report
	inUse := uint64(0)
	if r.surveyed.Load() {
		inUse = r.verdict.log
	}
	if next := r.o.decide(r.listed, r.reports); !r.o.isMixUp(r.verdict.group, next.group) {
		r.verdict = next.chooseLog(r.listed, r.reports, inUse)
	}
	refusals := make(map[string]error, len(r.reports))
	for addr, report := range r.reports {
		refusals[addr] = r.verdict.refusal(addr, report)
	}
	r.refusals.Store(&refusals)
}

// Refusal returns ErrOtherGroup or ErrUnsure for a node that is known not to be usable, else nil. It does not wait.
func (r *Roster) Refusal(addr string) error { return (*r.refusals.Load())[addr] }

// Chosen returns the group whose nodes are used. It is the zero value until a node has answered.
func (r *Roster) Chosen() Group {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.verdict.group
}

// Admit returns nil when the node at addr may be called. It asks the nodes that it has to know for that, this one with
// ask, whose error it returns.
func (r *Roster) Admit(ctx context.Context, addr string, ask Ask) error {
	if err := r.Survey(ctx); err != nil {
		return err
	}
	if err, known := (*r.refusals.Load())[addr]; known {
		return err
	}
	switch listed := r.entries(); {
	case len(listed) == 0, len(listed) == 1 && listed[0].addr == addr:
		return nil
	case len(listed) == 1 && !r.knows(listed[0].addr): // it has named addr
		_ = listed[0].ask(ctx) // without its answer every group fits
	}
	if err := ask(ctx); err != nil && errdefs.ClassOf(err) != errdefs.Unimplemented { // the call says what service it is
		return err
	}
	if r.knows(addr) {
		if err := r.Survey(ctx); err != nil { // The first survey may have ended before DNS answered.
			return err
		}
	}
	return r.Refusal(addr)
}

func (r *Roster) knows(addr string) bool {
	_, known := (*r.refusals.Load())[addr]
	return known
}

func (r *Roster) entries() []entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.listed
}

// Survey asks all addresses, unless one of them has answered an earlier survey. It fails only when ctx ends.
func (r *Roster) Survey(ctx context.Context) error {
	if r.surveyed.Load() || len(r.entries()) < 2 {
		return nil
	}
	select {
	case <-r.surveys.DoChan("", func() (any, error) {
		r.survey(tracing.Untraced(context.WithoutCancel(ctx)))
		return nil, nil
	}):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *Roster) survey(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var stragglers *time.Timer
	var all sync.WaitGroup
	for _, e := range r.entries() {
		all.Go(func() {
			if e.ask(ctx) != nil {
				return
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			if stragglers == nil {
				stragglers = time.AfterFunc(stragglerWait, cancel)
			}
			if r.verdict.certain {
				cancel()
			}
		})
	}
	all.Wait()
	if stragglers != nil {
		stragglers.Stop()
		r.surveyed.Store(true)
	}
}
