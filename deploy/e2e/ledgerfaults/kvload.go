package ledgerfaults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/pkg/client/ledger/replica"
)

const (
	storeCallers = 8
	// oneTry is how long a caller waits for one replica.
	oneTry = 700 * time.Millisecond
	// The callers share a few keys and move on to new ones, so the final state shows what happened at each time.
	liveKeys, opsPerKey = 3, 200
	// padding makes the keys long enough to fill the ledger's files. Long values would make snapshots large and rare.
	padding = 300
)

// storeLoad is the callers of the replicas, and their history.
type storeLoad struct {
	rig.Load
	addrs []string
	http  *http.Client
	began time.Time

	begun     atomic.Int64         // operations
	applied   [copies]atomic.Int64 // commands that each replica has answered
	retried   atomic.Int64         // commands that were sent to another replica for lack of an answer
	repeated  atomic.Int64         // commands that were answered twice
	forgotten atomic.Int64

	mu  sync.Mutex
	ops []porcupine.Operation
	bad rig.Violations
}

func (l *storeLoad) start(ctx context.Context) {
	for range storeCallers {
		var c storeCaller
		l.Repeat(ctx, 5*time.Millisecond, func(ctx context.Context) {
			if err := must.Try(func() { l.step(ctx, &c) }); err != nil {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.bad.Add("%v", err)
			}
		})
	}
}

// storeCaller is what a caller keeps between its operations.
type storeCaller struct {
	at   int    // the replica that has answered last
	seen string // a value that a key may have now, for the next swap
}

// step makes one operation. A caller seldom changes its replica, so that one which is silent does not stop the load.
func (l *storeLoad) step(ctx context.Context, c *storeCaller) {
	if rand.IntN(16) == 0 {
		c.at = rand.IntN(copies)
	}
	n := l.begun.Add(1)
	q := request{verb: kvGet, key: fmt.Sprint(n/opsPerKey+rand.Int64N(liveKeys), strings.Repeat(".", padding))}
	if n%3 == 0 {
		c.seen, c.at, _ = l.do(ctx, c.at, q)
		return
	}
	q.verb, q.value = kvPut, strconv.FormatInt(n, 10)
	if n%3 == 1 {
		q.verb, q.old = kvSwap, c.seen
	}
	if n%4 == 3 { // A call without an id has one try, because it must not be repeated.
		l.tryOnce(ctx, c.at, q)
		return
	}
	q.id, c.at, _ = l.insist(ctx, c.at, request{verb: "id"})
	answer, at, known := l.do(ctx, c.at, q)
	c.at, c.seen = at, q.value
	if known && n%20 == 0 { // as if the answer had been lost
		l.repeat(ctx, (at+1)%copies, q, answer)
	}
}

// do makes an operation of the history, first at one replica.
func (l *storeLoad) do(ctx context.Context, first int, q request) (answer string, at int, known bool) {
	call := l.now()
	answer, at, known = l.insist(ctx, first, q)
	o := porcupine.Operation{Input: q, Call: call, Return: never}
	if known {
		o.Output, o.Return = answer, l.now()
	}
	l.record(o)
	return answer, at, known
}

// tryOnce makes a command of the history without an id. If it fails, it is not known whether it is applied.
func (l *storeLoad) tryOnce(ctx context.Context, at int, q request) {
	ctx, cancel := context.WithTimeout(ctx, oneTry)
	defer cancel()
	o := porcupine.Operation{Input: q, Call: l.now(), Return: never}
	if answer, err := l.ask(ctx, at, q); err == nil {
		o.Output, o.Return = answer, l.now()
	}
	l.record(o)
}

// repeat sends a command again that has had an answer. The history does not get it, as it must change nothing.
func (l *storeLoad) repeat(ctx context.Context, at int, q request, first string) {
	if again, at, known := l.insist(ctx, at, q); known {
		l.repeated.Add(1)
		must.Hold(again == first, "r%d answers the repeated command %q with %q, not %q", at, q.id, again, first)
	}
}

// insist asks one replica after the other, until one answers or says that it has forgotten the command.
func (l *storeLoad) insist(ctx context.Context, first int, q request) (answer string, at int, known bool) {
	at = first
	tries := 0
	must.Do(resting.For(ctx, "an answer to a "+q.verb, func(ctx context.Context) (err error) {
		at = (first + tries) % copies
		tries++
		ctx, cancel := context.WithTimeout(ctx, oneTry)
		defer cancel()
		answer, err = l.ask(ctx, at, q)
		if known = err == nil; errors.Is(err, replica.ErrForgotten) {
			l.forgotten.Add(1)
			return nil
		}
		return err
	}))
	if q.id != "" && known {
		l.applied[at].Add(1)
		if at != first {
			l.retried.Add(1)
		}
	}
	return answer, at, known
}

// askOnly asks one replica until it answers.
func (l *storeLoad) askOnly(ctx context.Context, at int, q request) (answer string) {
	must.Do(resting.For(ctx, fmt.Sprintf("r%d's answer to a %s", at, q.verb), func(ctx context.Context) (err error) {
		answer, err = l.ask(ctx, at, q)
		return err
	}))
	return answer
}

// ask is one try at one replica.
func (l *storeLoad) ask(ctx context.Context, at int, q request) (string, error) {
	form := url.Values{"id": {q.id}, "key": {q.key}, "old": {q.old}, "value": {q.value}}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+l.addrs[at]+"/"+q.verb+"?"+form.Encode(), nil)
	if err != nil {
		return "", err
	}
	resp, err := l.http.Do(req)
	if err != nil {
		return "", errors.Unwrap(err) // without the long URL
	}
	defer resp.Body.Close() //nolint:errcheck // only read
	body, err := io.ReadAll(resp.Body)
	switch resp.StatusCode {
	case http.StatusOK:
		return string(body), err
	case http.StatusGone:
		return "", replica.ErrForgotten
	}
	return "", fmt.Errorf("r%d: %s", at, body)
}

func (l *storeLoad) now() int64 { return int64(time.Since(l.began)) }

func (l *storeLoad) record(o porcupine.Operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ops = append(l.ops, o)
}
