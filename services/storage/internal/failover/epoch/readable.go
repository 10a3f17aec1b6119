package epoch

// MasterProgress is what a writable master knows about its log. Offsets are in bytes.
type MasterProgress struct {
	// Written and Flushed are ends of the log. Acked is the offset that RequiredSlaves have confirmed.
	Written, Flushed, Acked int64
	// InSyncSlaves counts the slaves in sync, RequiredSlaves those that a put needs.
	InSyncSlaves, RequiredSlaves int
	// EpochStart is where the master's own epoch begins.
	EpochStart int64
	// SyncMaster is true on a sync master, and SyncFlush if every put is flushed. NeedsReplicas is
	// ha.refuseWithoutReplicas.
	SyncMaster, SyncFlush, NeedsReplicas bool
}

// LimitingWatermark says which of a node's watermarks holds Readable back.
type LimitingWatermark uint8

// The watermarks that can hold Readable back.
const (
	LimitWritten LimitingWatermark = iota
	LimitFlushed
	LimitAcked
	// LimitInSync says that Readable moves only when more slaves are in sync.
	LimitInSync
)

// ReadableEnd returns how far readers may see on a writable master, and which watermark limits that. The caller only
// raises its own watermark: when the result is lower, as after slaves have returned, it does not move.
func ReadableEnd(p MasterProgress) (int64, LimitingWatermark) { return allEnabled.readableEnd(p) }

func (w disabledRules) readableEnd(p MasterProgress) (int64, LimitingWatermark) {
	n, by := p.Written, LimitWritten
	switch {
	case !p.SyncMaster:
	case p.InSyncSlaves >= p.RequiredSlaves:
		n, by = p.Acked, LimitAcked
		if n < p.EpochStart && w.enabled(ruleOwnStart) {
			n = 0
		}
	case p.NeedsReplicas:
		return 0, LimitInSync
	}
	if p.SyncFlush && p.Flushed < n && w.enabled(ruleFlushed) {
		n, by = p.Flushed, LimitFlushed
	}
	return n, by
}

// Outranked reports whether a peer knows of an epoch above all that the node knows of. The master then steps down, as
// its puts cannot be confirmed any more.
func Outranked(l Lineage, peers []PeerState) bool {
	for _, h := range peers {
		if h.HighestEpoch().Number > l.HighestEpoch().Number {
			return true
		}
	}
	return false
}

// HasEpochConflict reports whether a peer accepts writes in an epoch with this node's number and another id. That takes
// a forced promotion, or an ha.required of at least half the nodes. Neither master may go on.
func HasEpochConflict(l Lineage, peers []PeerState) bool {
	for _, h := range peers {
		if p, own := h.HighestEpoch(), l.HighestEpoch(); h.WritableMaster && p.Number == own.Number && p.ID != own.ID {
			return true
		}
	}
	return false
}
