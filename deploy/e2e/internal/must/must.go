package must

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// failure is what a step panics with.
type failure struct{ err error }

// placedError is an error with the lines of the harness that led to it.
type placedError struct {
	error
	lines string
}

func (e placedError) Error() string { return e.error.Error() + "\n    at " + e.lines }

func (e placedError) Unwrap() error { return e.error }

// Do fails if there is an error.
func Do(err error) {
	if err == nil {
		return
	}
	if !errors.As(err, new(placedError)) {
		err = placedError{err, callers()}
	}
	panic(failure{err})
}

// Dof is Do for an error that needs to name its subject.
func Dof(err error, format string, args ...any) {
	if err != nil {
		Fail("%s: %w", fmt.Sprintf(format, args...), err)
	}
}

// Get returns the result of a call, or fails with its error.
func Get[T any](result T, err error) T {
	Do(err)
	return result
}

// Fail fails with an error as fmt.Errorf makes it.
func Fail(format string, args ...any) { Do(fmt.Errorf(format, args...)) }

// Hold fails unless a condition holds.
func Hold(condition bool, format string, args ...any) {
	if !condition {
		Fail(format, args...)
	}
}

// Sleep pauses, and fails if ctx ends meanwhile.
func Sleep(ctx context.Context, d time.Duration) {
	if !backoff.Sleep(ctx, d) {
		Do(context.Cause(ctx))
	}
}

// Try calls steps and returns their failure, if any. Other panics pass.
func Try(steps func()) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case failure:
			err = p.err
		default:
			panic(p)
		}
	}()
	steps()
	return nil
}

// In calls steps, and begins the text of their failure with what.
func In(what string, steps func()) { Dof(Try(steps), "%s", what) }

// callers returns the lines of the scene on the stack, the innermost first.
func callers() string {
	var lines []string
	for skip := 0; ; skip++ {
		_, file, line, ok := runtime.Caller(skip)
		if !ok {
			return strings.Join(lines, ", ")
		}
		_, name, ours := strings.Cut(file, "deploy/e2e/")
		if ours && name != "internal/must/must.go" && name != "rig/run.go" && name != "rig/suite.go" {
			lines = append(lines, fmt.Sprint(name, ":", line))
		}
	}
}
