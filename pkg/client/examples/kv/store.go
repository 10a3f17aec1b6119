package kv

import (
	"context"
	"encoding/gob"
	"encoding/json/v2"
	"errors"
	"io"
	"maps"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/client/ledger/replica"
)

// command is what the log holds. Its texts are bytes, because JSON would change a string that is not UTF-8.
type command struct {
	Key, Value []byte
	Swap       bool   `json:",omitzero"` // The value is only set if the key has the value Old.
	Old        []byte `json:",omitzero"`
}

// machine is the replicated state. It implements replica.FreezingMachine.
type machine struct{ values map[string]string }

// Apply returns the key's previous value.
func (m *machine) Apply(body []byte) []byte {
	var c command
	if json.Unmarshal(body, &c, json.RejectUnknownMembers(true)) != nil {
		return replica.TooOld() // Only a later release can have written this command.
	}
	previous := m.values[string(c.Key)]
	if !c.Swap || previous == string(c.Old) {
		m.values[string(c.Key)] = string(c.Value)
	}
	return []byte(previous)
}

type pair struct{ Key, Value string }

// Freeze copies only the map, because its strings never change.
func (m *machine) Freeze() func(io.Writer) error {
	return (&machine{maps.Clone(m.values)}).Snapshot
}

// Snapshot writes one pair at a time, so that it needs no second copy of the values in memory.
func (m *machine) Snapshot(w io.Writer) error {
	encoder := gob.NewEncoder(w)
	for key, value := range m.values {
		if err := encoder.Encode(pair{key, value}); err != nil {
			return err
		}
	}
	return nil
}

// Restore first drops the old state, which an overtaken replica still has.
func (m *machine) Restore(r io.Reader) error {
	clear(m.values)
	for decoder := gob.NewDecoder(r); ; {
		var p pair
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		m.values[p.Key] = p.Value
	}
}

// Store is one replica of the store. It works while its Run does.
type Store struct {
	*replica.Replica
	state *machine
}

// Open returns a replica of the store that the client's ledger holds.
func Open(c *ledger.Client, o replica.Options) (*Store, error) {
	state := &machine{values: map[string]string{}}
	r, err := replica.New(c, state, o)
	if err != nil {
		return nil, err
	}
	return &Store{r, state}, nil
}

// Put sets a value. The id is from NewID, or empty if the caller does not repeat the call.
func (s *Store) Put(ctx context.Context, id, key, value string) (previous string, err error) {
	return s.submit(ctx, id, command{Key: []byte(key), Value: []byte(value)})
}

// Swap sets a value only if the previous one equals old.
func (s *Store) Swap(ctx context.Context, id, key, old, value string) (previous string, err error) {
	return s.submit(ctx, id, command{Key: []byte(key), Value: []byte(value), Swap: true, Old: []byte(old)})
}

func (s *Store) submit(ctx context.Context, id string, c command) (string, error) {
	body, err := json.Marshal(c)
	if err != nil {
		return "", err
	}
	result, err := s.Submit(ctx, id, body)
	return string(result), err
}

// Get returns a key's current value, or "" if it has none.
func (s *Store) Get(ctx context.Context, key string) (value string, err error) {
	err = s.Read(ctx, ledger.Linearizable, func() { value = s.state.values[key] })
	return value, err
}

// Peek is Get without asking the ledger, so its value may be old.
func (s *Store) Peek(ctx context.Context, key string) (value string, err error) {
	err = s.Read(ctx, ledger.Local, func() { value = s.state.values[key] })
	return value, err
}

// All returns a copy of all current values.
func (s *Store) All(ctx context.Context) (values map[string]string, err error) {
	err = s.Read(ctx, ledger.Linearizable, func() { values = maps.Clone(s.state.values) })
	return values, err
}
