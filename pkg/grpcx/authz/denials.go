package authz

import (
	"container/list"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
)

const (
	maxDenials = 1024 // rows of the table
	maxShown   = 300  // bytes of a name that a caller has chosen
	// logEvery is the least time between two lines about one row; linesPerSecond bounds those about all rows.
	logEvery       = 10 * time.Second
	linesPerSecond = 50
)

// cause is what the denials of one row have in common.
type cause struct {
	account, reason string
	level           level
	action          rights.Action
	on              rights.Resource
	method          string     // where a level is missing
	host            netip.Addr // of a caller that is not identified
}

// row counts the denials of one cause.
type row struct {
	cause
	remedy        string
	count, logged int64
	first, last   time.Time
	loggedAt      time.Time
	from          netip.AddrPort
	lastMethod    string
	served        bool
}

// denials is a bounded table. The row that was not met for the longest time makes room.
type denials struct {
	total atomic.Int64

	mu      sync.Mutex
	rows    map[cause]*list.Element
	order   list.List // of *row, the latest first
	dropped int64
	second  int64 // in which lines were written
	lines   int
}

func newDenials() *denials { return &denials{rows: map[cause]*list.Element{}} }

func clip(name string) string { return name[:min(len(name), maxShown)] }

// logName returns the account for the audit log. What cannot be the name of one is left out: it may be a secret.
func (c *Caller) logName(f *found) string {
	switch {
	case f.id != nil:
		return f.id.Name()
	case f.state.snapshot.IsSecret(c.claimed):
		return "(a secret)"
	case c.claimed == "", c.claimed == rights.NodeName, c.claimed == rights.RootName, rights.CheckName(c.claimed) == nil:
		return c.claimed
	}
	return "(malformed)"
}

// deny counts a denial, and returns its error unless the call is served all the same.
func (c *Caller) deny(f *found, why cause, d rights.Decision) error {
	why.account, why.reason = c.logName(f), rights.ErrDenied.Reason
	why.on.Name, d.Resource.Name = clip(why.on.Name), clip(d.Resource.Name)
	if f.id == nil {
		why.reason, why.host = errdefs.ReasonOf(f.err), c.Address()
	} else if why.level != anyAccount {
		why.method = c.method
	}
	explain := func() error {
		if why.action == rights.List && c.isUnsigned(f) {
			return c.unsignedRouteError(f, d)
		}
		switch {
		case c.level == nodeOnly && c.g.On() && errors.Is(f.err, rights.ErrNoCredentials): // A slave's status shows it.
			return rights.ErrNoCredentials.WithRemedy("give every process the same rights.keyFile")
		case f.id == nil:
			return explainToken(c.token, f.err)
		case why.level == anyAccount:
			return d.Err(why.account)
		}
		return why.levelError()
	}
	c.count(why, explain)
	if !c.enforced() {
		return nil
	}
	return explain()
}

func (why *cause) levelError() error {
	action, resource := why.missing()
	err := rights.ErrDenied.With("account", why.account).With("action", action).With("resource", resource)
	if why.level == nodeOnly {
		return err.WithRemedy("only the processes of the cluster make this call; give this one rights.keyFile")
	}
	return err.WithRemedy("only a Super account may; an admin makes it one with: tandemctl account update %s --super",
		strings.ReplaceAll(why.account, "|", `\|`)) // the only character of a name that a shell would act on
}

// missing returns action and resource as they are shown.
func (why *cause) missing() (action, resource string) {
	switch {
	case why.level == superOnly:
		return "Super", why.method
	case why.level == nodeOnly:
		return "Node", why.method
	case why.on == rights.Resource{}:
		return why.action.String(), ""
	}
	return why.action.String(), strings.ToValidUTF8(why.on.String(), "\uFFFD")
}

// count adds a denial to its row, and logs it if it is the row's turn. It allocates only for a new row or a line.
func (c *Caller) count(why cause, explain func() error) {
	t, now := c.g.denials, time.Now()
	t.total.Add(1)
	t.mu.Lock()
	e := t.rows[why]
	if e == nil {
		e = t.add(why, now, explain())
	}
	t.order.MoveToFront(e)
	r := rowOf(e)
	r.count++
	r.last, r.from, r.lastMethod, r.served = now, c.from, c.method, !c.enforced()
	due := t.due(r, now)
	var l line
	if due {
		l = r.take(now)
	}
	t.mu.Unlock()
	if due {
		c.g.write(l)
	}
}

func rowOf(e *list.Element) *row { return e.Value.(*row) } //nolint:errcheck // the list holds nothing else

func (t *denials) add(why cause, now time.Time, err error) *list.Element {
	if len(t.rows) == maxDenials {
		oldest := t.order.Back()
		delete(t.rows, rowOf(oldest).cause)
		t.order.Remove(oldest)
		t.dropped++
	}
	// The names may be parts of a token or of a large request.
	why.account, why.on.Name = strings.Clone(why.account), strings.Clone(why.on.Name)
	r := &row{cause: why, first: now}
	if e := errdefs.As(err); e != nil {
		r.remedy = strings.ToValidUTF8(e.Remedy, "\uFFFD")
	}
	t.rows[why] = t.order.PushFront(r)
	return t.rows[why]
}

// due reports whether a line about the row may be written now, and counts it.
func (t *denials) due(r *row, now time.Time) bool {
	if r.count == r.logged || r.logged > 0 && now.Sub(r.loggedAt) < logEvery {
		return false
	}
	if s := now.Unix(); s != t.second {
		t.second, t.lines = s, 0
	}
	t.lines++
	return t.lines <= linesPerSecond
}

// take returns the line about the denials since the row's last one.
func (r *row) take(now time.Time) line {
	l := line{
		Time: r.last, Event: "denial", Account: r.account, Address: addressText(r.from), Method: r.lastMethod,
		Decision: "denied", Reason: r.reason, Count: r.count - r.logged,
	}
	l.Action, l.Resource = r.missing()
	if r.served {
		l.Decision = "would be denied"
	}
	r.logged, r.loggedAt = r.count, now
	return l
}

// logDenials writes the lines that are due, or all that are left.
func (g *Guard) logDenials(now time.Time, all bool) {
	t := g.denials
	var lines []line
	t.mu.Lock()
	for e := t.order.Back(); e != nil; e = e.Prev() {
		if r := rowOf(e); all && r.count > r.logged || t.due(r, now) {
			lines = append(lines, r.take(now))
		}
	}
	t.mu.Unlock()
	for _, l := range lines {
		g.write(l)
	}
}

func addressText(a netip.AddrPort) string {
	if !a.IsValid() {
		return ""
	}
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()).String()
}
