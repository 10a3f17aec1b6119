package parents

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// OriginFile has the [Origin] in a folder that was restored from a backup.
const OriginFile = "tandem/archive.origin"

// Origin describes the first record of a backup that does not name its parents, as no backup of version 0.5.0 does. The
// log whose archive has that record is the one of which the backup was taken.
type Origin struct {
	Offset    int64 `json:"offset"`
	StoreTime int64 `json:"storeTime"`
}

// Encode returns the content of [OriginFile].
func (o Origin) Encode() []byte {
	data, _ := json.Marshal(o) // It has only numbers.
	return append(data, '\n')
}

// origin returns the zero value if the folder has no such file.
func (f *Finder) origin() (o Origin, _ error) {
	data, _, err := durable.ReadChecked(f.fs, f.originFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return o, nil
	case errors.Is(err, durable.ErrCorrupt), err == nil && json.Unmarshal(data, &o) != nil:
		return Origin{}, errDamagedFile.With("file", f.originFile)
	}
	return o, err
}

// search returns the parents of a log with an origin, or nil if the node's bucket has none.
func (f *Finder) search(ctx context.Context, own remote.Log, o Origin) ([]Parent, error) {
	logs, err := remote.Logs(ctx, f.own, own.Cluster, own.Broker)
	if err != nil {
		return nil, err
	}
	// Other restored logs may have the record too, and have uploaded it later.
	p := Parent{URL: f.config.Portable(), Log: own, Range: archive.Range{To: o.Offset}, Time: o.StoreTime}
	earliest := archive.Name{Time: archive.End}
	for _, log := range logs {
		if n, found, err := o.findIn(ctx, remote.New(f.own, log)); err != nil {
			return nil, err
		} else if found && n.Time < earliest.Time {
			p.Log, earliest = log, n
		}
	}
	if p.Log == own {
		return nil, nil
	}
	a := remote.New(f.own, p.Log)
	if p.History, err = historyWith(ctx, a, earliest); err != nil || p.History == nil {
		return nil, err
	}
	earlier, _, err := Read(ctx, a)
	if err != nil {
		return nil, err
	}
	return Extend(earlier, p), nil
}

// findIn returns an index or a tail that begins with the record. No object spans the beginning of a file.
func (o Origin) findIn(ctx context.Context, a *remote.Archive) (_ archive.Name, found bool, _ error) {
	var names []archive.Name
	for _, kind := range []archive.Kind{archive.KindTail, archive.KindIndex} {
		err := a.List(ctx, kind, o.Offset, func(n archive.Name, _ int64) bool {
			if n.From == o.Offset {
				names = append(names, n)
			}
			return n.From == o.Offset
		})
		if err != nil {
			return archive.Name{}, false, err
		}
	}
	for _, n := range names {
		if found, err := o.begins(ctx, a, n); found || err != nil && !remote.Unreadable(err) {
			return n, found, err
		}
	}
	return archive.Name{}, false, nil
}

// begins reports whether the record is the first one of an object. It reads no pack, as that may have expired.
func (o Origin) begins(ctx context.Context, a *remote.Archive, n archive.Name) (bool, error) {
	if n.Kind == archive.KindTail {
		var first record.View
		data, err := a.Read(ctx, n)
		return err == nil && record.Decode(data, &first) == nil && first.StoreTimestamp == o.StoreTime, err
	}
	index, err := a.ReadIndex(ctx, n)
	return len(index) > 0 && slices.ContainsFunc(index[0].Packs, func(p object.Pack) bool {
		blocks, _ := p.Blocks() // Blocks that cannot be read prove nothing.
		return slices.ContainsFunc(blocks, func(b object.Block) bool {
			return b.Log.From == o.Offset && b.Oldest == o.StoreTime
		})
	}), err
}

// historyWith returns the newest readable history to which an object belongs, or nil.
func historyWith(ctx context.Context, a *remote.Archive, member archive.Name) (epochs.History, error) {
	epochs, err := all(ctx, a, archive.KindEpoch)
	if err != nil {
		return nil, err
	}
	for _, n := range slices.Backward(epochs) {
		h, err := a.ReadHistory(ctx, n)
		if _, belongs := member.Clip(h); belongs || err != nil && !remote.Unreadable(err) {
			return h, err
		}
	}
	return nil, nil
}
