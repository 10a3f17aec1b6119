package table

import "github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"

// MergePeerTable merges a peer's table into the local one before the node leads. Either order gives the same content.
// For topics and groups the newer table wins, unless it is empty. Offsets are joined one by one. If the result is
// neither table, it gets a new version, made of state and nowMS.
func MergePeerTable(own, peer *Table, state, nowMS int64) (*Table, MergeReport, error) {
	if own.kind != peer.kind {
		return own, MergeReport{}, ErrKind.With("kind", own.kind).With("got", peer.kind)
	}
	if own.kind.IsOffsetTable() {
		return joinPeerOffsets(own, peer, state, nowMS)
	}
	order := peer.version.Compare(own.version)
	if order == 0 && own.ContentHash() == peer.ContentHash() {
		return own, MergeReport{}, nil
	}
	if checkReplaceable(peer, own) != nil {
		order = 1 // the local one is empty without a record of deletions
	} else if checkReplaceable(own, peer) != nil {
		order = -1
	}
	if order > 0 || order == 0 && peer.ContentHash() > own.ContentHash() {
		next := *peer
		r := countChanges(own, peer)
		r.ContentDiffers = order == 0
		return &next, r, nil
	}
	return own, MergeReport{ContentDiffers: order == 0}, nil
}

func joinPeerOffsets(own, peer *Table, state, nowMS int64) (*Table, MergeReport, error) {
	switch {
	case peer.losesAsSlaveCopyTo(own):
		return own, MergeReport{}, nil
	case own.losesAsSlaveCopyTo(peer):
		next := *peer
		return &next, countChanges(own, peer), nil
	}
	newest := own.version
	if peer.version.Compare(newest) > 0 {
		newest = peer.version
	} else if own.ContentHash() == peer.ContentHash() {
		return own, MergeReport{}, nil
	}
	next, r, err := joinOffsets(own, peer, newest)
	if err != nil {
		return own, MergeReport{}, err
	}
	switch sum := next.ContentHash(); {
	case sum == own.ContentHash() && newest == own.version:
		return own, r, nil
	case sum == peer.ContentHash() && newest == peer.version:
		r.Changed = true
		return next, r, nil
	}
	r.Changed = true
	e := next.Edit(state, nowMS)
	e.ForceNewVersion()
	next = e.buildTable()
	next.oldestDeltaBase = next.version.Counter // the content before had no version of its own
	return next, r, nil
}

// FollowJavaOptions say how to follow a Java master.
type FollowJavaOptions struct {
	// TakeLowerOffsets resets local offsets that are above the master's, with a new reset epoch.
	TakeLowerOffsets bool
}

// FollowJava merges a Java master's table into a slave's. Versions of a Java master are only equal or different, so the
// slave goes on counting its own. Topics and groups become the master's. A master's offset that is lower than the local
// one is reported, and taken only with TakeLowerOffsets. An offset that the master lacks is kept.
func FollowJava(own, java *Table, o FollowJavaOptions, nowMS int64) (*Table, MergeReport, error) {
	if own.kind != java.kind {
		return own, MergeReport{}, ErrKind.With("kind", own.kind).With("got", java.kind)
	}
	e := own.Edit(own.version.Epoch, nowMS)
	var r MergeReport
	var err error
	if own.kind.IsOffsetTable() {
		err = e.mergeJavaOffsets(java, o, &r)
	} else {
		err = e.mergeJavaConfigs(java, &r)
	}
	if err != nil {
		return own, MergeReport{}, err
	}
	e.setUnknownFields(java.unknownFields)
	next := e.buildTable()
	r.Changed = next != own
	if next.javaMasterVersion != java.version {
		t := *next
		t.javaMasterVersion = java.version
		next = &t
	}
	return next, r, nil
}

func (e *Edit) mergeJavaConfigs(java *Table, r *MergeReport) error {
	if java.Len() == 0 && e.base.Len() > 0 {
		return ErrEmpty.With("kind", e.base.kind).With("entries", e.base.Len()).
			WithRemedy("a broker never has an empty table: see what the master answers")
	}
	if e.base.javaMasterVersion == java.version && !java.version.IsZero() {
		return nil
	}
	for own := range e.base.Ascend("") {
		if _, ok := java.Get(own.Key); !ok {
			e.Delete(own.Key)
			r.Removed++
		}
	}
	for in := range java.Ascend("") {
		if err := e.mergeEntry(in, r); err != nil {
			return err
		}
	}
	return nil
}

func (e *Edit) mergeJavaOffsets(java *Table, o FollowJavaOptions, r *MergeReport) error {
	epoch, err := e.NewResetEpoch()
	if o.TakeLowerOffsets && err != nil {
		return err
	}
	for in := range java.Ascend("") {
		old, had := e.Get(in.Key)
		switch v := in.Value.(type) {
		case *entry.Offsets:
			own, _ := old.Value.(*entry.Offsets)
			queues := make([]entry.QueueOffset, 0, v.Len())
			for q := range v.All() {
				have, exists := own.Get(q.Queue)
				if next, ok := r.mergeJavaOffset(e.base.kind, in.Key, have, q, exists, o, epoch); ok {
					queues = append(queues, next)
				}
			}
			if len(queues) > 0 || !had {
				e.mergeOffsets(in.Key, queues...)
				r.countAddOrUpdate(had)
			}
		case *entry.DelayOffset:
			var have entry.QueueOffset
			if d, ok := old.Value.(*entry.DelayOffset); ok {
				have = entry.QueueOffset{ResetEpoch: d.ResetEpoch, Offset: d.Offset}
			}
			q := entry.QueueOffset{Offset: v.Offset}
			if next, ok := r.mergeJavaOffset(e.base.kind, in.Key, have, q, had, o, epoch); ok {
				e.setIfChanged(in.Key, &entry.DelayOffset{Offset: next.Offset, ResetEpoch: next.ResetEpoch})
				r.countAddOrUpdate(had)
			}
		}
	}
	return nil
}

func (r *MergeReport) countAddOrUpdate(had bool) {
	if had {
		r.Updated++
	} else {
		r.Added++
	}
}

// mergeJavaOffset returns the offset that a queue gets from a Java master, or false if the local offset stays.
func (r *MergeReport) mergeJavaOffset(
	kind entry.Kind, key string, have, in entry.QueueOffset, exists bool, o FollowJavaOptions, epoch uint32,
) (entry.QueueOffset, bool) {
	switch {
	case !exists:
		return in, true
	case in.Offset == have.Offset:
		return have, false
	case in.Offset > have.Offset:
		in.ResetEpoch = have.ResetEpoch
		return in, true
	}
	r.LowerJavaOffsetCount++
	if len(r.LowerJavaOffsets) < maxListedLower {
		r.LowerJavaOffsets = append(r.LowerJavaOffsets, offsetDifference(kind, key, have, in))
	}
	if !o.TakeLowerOffsets {
		r.LocalOffsetsAhead++
	}
	in.ResetEpoch = epoch
	return in, o.TakeLowerOffsets
}
