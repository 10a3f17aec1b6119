package entrylog

import (
	"maps"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// savedRecords returns a record, which may be nil, as it is saved.
func savedRecords(r *raft.Record) []meta.Record {
	if r == nil {
		return nil
	}
	return []meta.Record{{Index: r.At.Index, Term: r.At.Term, Body: entry.EncodeRecord(r)}}
}

// recordsUpTo returns a copy without the records after last.
func recordsUpTo(all []meta.Record, last raft.Index) []meta.Record {
	return slices.DeleteFunc(slices.Clone(all), func(r meta.Record) bool { return r.Index > last })
}

// recordsFrom returns the record in force at base, and those after it.
func recordsFrom(all []meta.Record, base raft.Index) []meta.Record {
	for len(all) > 1 && all[1].Index <= base {
		all = all[1:]
	}
	return all
}

// saveRecords copies the records among entries that are about to be written into tandem/log. A start finds them there,
// without reading the log, and also when their entries were purged.
func (l *Log) saveRecords(entries []raft.Entry) error {
	if !slices.ContainsFunc(entries, func(e raft.Entry) bool { return e.Record != nil }) {
		return nil
	}
	return l.change(func(k *meta.Log) error {
		k.Records = recordsUpTo(k.Records, l.end.Index) // without the records of a batch that found no space
		for i := range entries {
			if r := entries[i].Record; r != nil && r.Generation == l.hard.Generation.ID {
				k.Records, k.Changed = append(k.Records, savedRecords(r)...), true
			}
		}
		return l.check(entries)
	})
}

// SaveLearned makes the members of r those that the group began with, whatever the configuration says from now on.
func (l *Log) SaveLearned(r *raft.Record) error {
	return l.change(func(k *meta.Log) error {
		k.Learned = map[raft.NodeID]string{}
		for _, m := range r.Members {
			k.Learned[m.ID] = m.Address
		}
		if o := k.Owner; o != nil { // so that an older release refuses the folder with other peers
			k.Owner = &meta.Owner{Group: o.Group, Self: o.Self, Members: slices.Sorted(maps.Keys(k.Learned))}
		}
		return nil
	})
}

// change saves what f makes of tandem/log. f is called with mu held.
func (l *Log) change(f func(*meta.Log) error) error {
	l.keepMu.Lock()
	defer l.keepMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.begin(); err != nil {
		return err
	}
	k := l.known
	if err := f(&k); err != nil {
		return err
	}
	return l.saveLog(k)
}

// loadRecords drops the saved records whose entries were never written, and decodes the others.
func (n *opening) loadRecords() error {
	base := n.known.Base.Mark()
	lineage, _ := raft.NewLineage(base, n.r.Runs, n.end.Index) // the core refuses one that contradicts itself
	n.known.Records = slices.DeleteFunc(n.known.Records, func(r meta.Record) bool {
		return r.Index > base.Index && !lineage.Has(raft.Mark{Index: r.Index, Term: r.Term})
	})
	for _, saved := range n.known.Records {
		r, err := entry.DecodeRecord(raft.Mark{Index: saved.Index, Term: saved.Term}, saved.Body)
		if err != nil {
			return durable.ErrCorrupt.With("file", meta.LogFile).WithRemedy(meta.Remedy).Wrap(err)
		}
		n.r.Records = append(n.r.Records, r)
	}
	if learned := n.known.Learned; learned != nil {
		n.r.Learned = &raft.Record{}
		for _, id := range slices.Sorted(maps.Keys(learned)) {
			n.r.Learned.Members = append(n.r.Learned.Members, raft.Member{ID: id, Address: learned[id], Voter: true})
		}
	}
	if n.known.Changed && n.known.Owner != nil {
		n.r.Founders = n.known.Owner.Members
	}
	return nil
}
