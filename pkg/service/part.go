package service

import (
	"fmt"
	"log/slog"
	"math"
	"runtime/debug"
	"strings"
	"time"
)

// Part returns the Env of one of several services that this one runs in its process. A part gets a budget of its own
// for its stop, and its closes run with those of e.
func (e *Env) Part(name string, budget time.Duration) *Env {
	return &Env{
		Telemetry: e.Telemetry.Part("tandem-"+name, e.Logger.With(slog.String("service", name))),
		Name:      name, Version: e.Version, Config: e.Config, Budget: budget, parent: e,
	}
}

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

// Deriver sets the keys of a configuration that follow from others.
type Deriver struct{ s *settings }

// IsSet reports whether a key has got a value, from the user or from Default.
func (d Deriver) IsSet(key string) bool { return d.s.sources[key] != "" }

// Default gives key a value that follows from another key, unless it has one.
func (d Deriver) Default(key string, value any, from string) {
	text := fmt.Sprint(value)
	if list, ok := value.([]string); ok {
		text = strings.Join(list, ",")
	}
	if !d.IsSet(key) {
		d.s.setText(d.s.byKey[key], text, "from "+from)
	}
}

// Inherit gives each of keys the value of the key from, if that has one.
func (d Deriver) Inherit(from string, keys ...string) {
	for _, key := range keys {
		if d.IsSet(from) && !d.IsSet(key) {
			d.s.byKey[key].v.Set(d.s.byKey[from].v)
			d.s.sources[key] = d.s.sources[from]
		}
	}
}
