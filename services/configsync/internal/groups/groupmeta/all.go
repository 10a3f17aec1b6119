package groupmeta

import "github.com/tandemlog/tandem/pkg/packed"

// All has the notes of every kind. The zero value is empty.
type All struct {
	Losses       Losses
	Tallies      Tallies
	Broadcasters Broadcasters
	Reaches      Reaches
	StartTimes   StartTimes
}

// Save appends the notes that have changed since its last call, or all notes for a base. It leaves out the reaches,
// which have another place in a record.
func (n *All) Save(b []byte, isBase bool) []byte {
	b = n.Tallies.save(n.Losses.save(b, isBase), isBase)
	return n.StartTimes.save(n.Broadcasters.save(b, isBase), isBase)
}

// Read applies the changes that Save has written.
func (n *All) Read(r *packed.Reader) {
	n.Losses.read(r)
	n.Tallies.read(r)
	n.Broadcasters.read(r)
	n.StartTimes.read(r)
}

// AppendOlder appends the notes that the formats 2 and 3 of a snapshot have.
func (n *All) AppendOlder(b []byte) []byte {
	return appendRows(n.Losses.AppendAll(b), n.Tallies.rows())
}

// ReadOlder reads what AppendOlder has written, up to the end of the input.
func (n *All) ReadOlder(r *packed.Reader) {
	n.Losses.ReadAll(r)
	for r.Left() > 0 && r.Err() == nil {
		n.Tallies.readRow(r)
	}
}

// Inherit makes empty notes go on from the notes of a snapshot, which must not be used afterwards.
func (n *All) Inherit(from *All) {
	n.Losses.all, n.Tallies.all = from.Losses.all, from.Tallies.all
	n.Broadcasters.all, n.Reaches.all = from.Broadcasters.all, from.Reaches.all
	n.StartTimes.Join(&from.StartTimes)
}

// Forget drops the counts and the start time that belong to a removed offset.
func (n *All) Forget(q Queue) {
	n.Losses.forget(q)
	n.Tallies.forget(groupTopic{q.Group, q.Topic})
	n.StartTimes.forget(startKey(q.Group, q.Topic))
	n.StartTimes.forget(startKey(q.Group, untimedPrefix+q.Topic))
}
