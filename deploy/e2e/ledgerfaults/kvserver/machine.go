package main

import (
	"encoding/json"
	"io"
	"maps"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger/replica"
)

// workTime is about what Apply needs for the command work.
const workTime = 2 * time.Millisecond

type command struct{ Verb, Key, Old, Value string }

// state is what a snapshot has.
type state struct {
	Values map[string]string
	Works  int
}

// machine is release 1.
type machine struct {
	state
	knowsSet bool
	working  time.Duration // The commands work have taken so long here.
}

// Apply returns the key's previous value.
func (m *machine) Apply(body []byte) []byte {
	var c command
	if json.Unmarshal(body, &c) != nil || c.Verb == "set" && !m.knowsSet {
		return replica.TooOld()
	}
	previous := m.Values[c.Key]
	switch {
	case c.Verb == "work":
		began := time.Now()
		<-time.After(workTime)
		m.Works, m.working = m.Works+1, m.working+time.Since(began)
	case c.Verb == "put", c.Verb == "set", c.Verb == "swap" && previous == c.Old:
		m.Values[c.Key] = c.Value
	}
	return []byte(previous)
}

func (s state) Snapshot(w io.Writer) error { return json.NewEncoder(w).Encode(s) }

func (m *machine) Restore(r io.Reader) error {
	m.state = state{}
	return json.NewDecoder(r).Decode(&m.state)
}

// secondRelease is release 2.
type secondRelease struct{ *machine }

func (m secondRelease) Freeze() func(io.Writer) error {
	return state{maps.Clone(m.Values), m.Works}.Snapshot
}
