package main

import (
	"context"
	"encoding/gob"
	"encoding/json/v2"
	"errors"
	"io"
	"maps"

	"github.com/hashicorp/raft"

	"github.com/tandemlog/tandem/deploy/e2e/bench/puts"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
)

// command is that of pkg/client/examples/kv.
type command struct {
	Key, Value []byte
	Swap       bool   `json:",omitzero"`
	Old        []byte `json:",omitzero"`
}

// store is the state machine of pkg/client/examples/kv.
type store struct{ values values }

type values map[string]string

type pair struct{ Key, Value string }

func (s *store) Apply(entry *raft.Log) any {
	var c command
	if err := json.Unmarshal(entry.Data, &c, json.RejectUnknownMembers(true)); err != nil {
		return err
	}
	previous := s.values[string(c.Key)]
	if !c.Swap || previous == string(c.Old) {
		s.values[string(c.Key)] = string(c.Value)
	}
	return previous
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) { return maps.Clone(s.values), nil }

func (s *store) Restore(r io.ReadCloser) error {
	clear(s.values)
	for decoder := gob.NewDecoder(r); ; {
		var p pair
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		s.values[p.Key] = p.Value
	}
}

func (v values) Persist(sink raft.SnapshotSink) error {
	encoder := gob.NewEncoder(sink)
	for key, value := range v {
		if err := encoder.Encode(pair{key, value}); err != nil {
			return errors.Join(err, sink.Cancel())
		}
	}
	return sink.Close()
}

func (values) Release() {}

func (w *process) put(_ context.Context, args *worker.Args, a *worker.Answer) {
	*a = must.Get(worker.Loop(args.Int("under"), args.Duration("time"), func(i int) func() error {
		return puts.Caller(i, w.putOne)
	}))
}

func (w *process) putOne(key, value string) error {
	body, err := json.Marshal(command{Key: []byte(key), Value: []byte(value)})
	if err != nil {
		return err
	}
	applied := w.node.Apply(body, 0) // a timeout would cost the library a timer for each command
	if err := applied.Error(); err != nil {
		return err
	}
	err, _ = applied.Response().(error)
	return err
}
