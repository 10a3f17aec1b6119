package table

import "github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"

// maxSlaveCopyTimestamp is the highest timestamp of a slave's copy. It lies in 1978, before the timestamp of any
// broker.
const maxSlaveCopyTimestamp = 1 << 38

// slaveCopyVersion returns the version for a table that a RocketMQ slave has left with the version v. It is below
// every version of a broker, and keeps the order of the counters, so that the later of two slaves' tables counts.
func slaveCopyVersion(v entry.Version) entry.Version {
	return entry.Version{Timestamp: min(v.Counter, maxSlaveCopyTimestamp-1) + 1}
}

// AsSlaveCopy returns t as a table that counts only where its master's table is not known. A RocketMQ slave keeps
// offsets that its master has deleted, lacks the forbidden topics, and counts its versions further than the master.
// A table that is empty, or that a master of Tandem has versioned, stays as it is.
func (t *Table) AsSlaveCopy() *Table {
	if t.version.Epoch > 0 || t.Len() == 0 || t.isSlaveCopy() {
		return t
	}
	b := NewBuilder(t.kind)
	for e := range t.Ascend("") {
		e.Revision = 0
		b.put(e)
	}
	return b.Table(slaveCopyVersion(t.version), FormFull, t.unknownFields)
}

func (t *Table) isSlaveCopy() bool {
	v := t.version
	return v.Epoch == 0 && v.Counter == 0 && v.Timestamp > 0 && v.Timestamp <= maxSlaveCopyTimestamp
}

// losesAsSlaveCopyTo reports whether t is a slave's copy that loses against other, which is neither such a copy nor the
// empty table of a new folder.
func (t *Table) losesAsSlaveCopyTo(other *Table) bool {
	isNew := other.Len() == 0 && other.version.IsZero() && other.versionForm == FormFull
	return t.isSlaveCopy() && !other.isSlaveCopy() && !isNew
}
