package wait

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// Limit is how long a wait may take, and the pause between two of its tries.
type Limit struct{ Patience, Pause time.Duration }

// errNotYet is a try that has nothing to report.
var errNotYet = errors.New("not yet")

// For calls try until it succeeds. If patience or ctx ends first, the error has the last failure of try.
func (l Limit) For(ctx context.Context, what string, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, l.Patience, fmt.Errorf("it did not come within %v", l.Patience))
	defer cancel()
	var last error
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // a try that the end of the wait has cut short says nothing
			last = err
		}
		if !backoff.Sleep(ctx, l.Pause) {
			return fmt.Errorf("waited for %s: %w; last try: %w", what, context.Cause(ctx), last)
		}
	}
}

// Until asks until ok says yes.
func (l Limit) Until(ctx context.Context, what string, ok func() bool) error {
	return l.For(ctx, what, func(context.Context) error {
		if ok() {
			return nil
		}
		return errNotYet
	})
}

// Status asks for a status until there is one and ok accepts it. It returns that status.
func Status[T any](
	ctx context.Context, l Limit, what string, ask func(context.Context) (T, error), ok func(T) bool,
) (status T, _ error) {
	err := l.For(ctx, what, func(ctx context.Context) (err error) {
		if status, err = ask(ctx); err == nil && !ok(status) {
			return fmt.Errorf("the status is %v", status)
		}
		return err
	})
	return status, err
}
