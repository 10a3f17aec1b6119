package service

import (
	"errors"
	"log/slog"
	"math"
	"runtime/debug"
	"slices"
	"sync"
	"time"
)

// Part returns the Env of one of n services that this one runs in its process. They stop one after the other, so each
// gets an equal share of the time for that. What it has to close is closed together with e.
func (e *Env) Part(name string, n int) *Env {
	share := e.ActorBudget() / time.Duration(n)
	return &Env{
		Telemetry: e.Telemetry.Part("tandem-"+name, e.Logger.With(slog.String("service", name))),
		Name:      name, Version: e.Version, Config: e.Config, Budget: share, Machine: e.Machine, parent: e,
	}
}

// ClosePart closes what a part has deferred while the process runs on. All actors of the part must have ended without
// an error. The end of the process closes nothing twice, and reports a failure again.
func (e *Env) ClosePart() (err error) {
	for _, c := range slices.Backward(e.closers) {
		err = errors.Join(err, c.f(nil))
	}
	return err
}

// closeOnce returns a function that calls f only the first time, and always returns that result.
func closeOnce(f func(cause error) error) func(error) error {
	var once sync.Once
	var err error
	return func(cause error) error {
		once.Do(func() { err = f(cause) })
		return err
	}
}

// IsPart reports whether the service runs in the process of another one.
func (e *Env) IsPart() bool { return e.parent != nil }

// Direct returns addr if other parts of the process call this service, else "": see grpcx.ServerOptions.
func (e *Env) Direct(addr string) string {
	if e.parent == nil {
		return ""
	}
	return addr
}

// MemoryLimit returns how much of the heap this service may plan with, bytes; math.MaxInt64: there is no limit. A part
// has half of it, as two hold messages: the storage and the proxy.
func (e *Env) MemoryLimit() int64 {
	limit := debug.SetMemoryLimit(-1)
	if e.parent == nil || limit == math.MaxInt64 {
		return limit
	}
	return limit / 2
}
