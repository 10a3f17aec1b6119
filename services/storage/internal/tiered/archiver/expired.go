package archiver

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

// expiryRecordMaxAge is the age at which an unchanged record of expiry is written again. So no lifecycle rule for old
// objects deletes the record, or makes it cold.
const expiryRecordMaxAge = 24 * time.Hour

// expiryRecord is a master's copy of the archive's record of what has expired.
type expiryRecord struct {
	archive.Expired
	// mergedRecords has the records of other masters that it includes, and is nil before the first pass.
	mergedRecords map[archive.Name]bool
	// savedBody is the body that the archive has, and lastWriteAttempt is when this master last tried to write one.
	savedBody        []byte
	lastWriteAttempt int64
}

// loadExpiryRecord merges the records of other masters, and finds out whether this master's record must be written.
func (p *expiryPass) loadExpiryRecord(ctx context.Context) error {
	e, others := &p.expiryRecord, map[archive.Name]bool{}
	complete := e.mergedRecords != nil
	for _, n := range p.nonSegmentObjects.Names {
		if n.Kind == archive.KindExpired && n.Epoch != p.epoch {
			others[n], complete = true, complete && e.mergedRecords[n]
		}
	}
	if !complete {
		found, err := p.archive.Expired(ctx, p.epochHistory)
		if err != nil {
			return err
		} else if found.Partial { // A new record would replace the cold record, and lack its entries.
			return bucket.ErrCold.With("folder", archive.KindExpired)
		}
		e.Join(found)
	}
	e.mergedRecords = others
	listed := slices.ContainsFunc(p.nonSegmentObjects.Names, func(n archive.Name) bool {
		return n.Kind == archive.KindExpired && n.Epoch == p.epoch && n.Time == e.lastWriteAttempt
	})
	if !listed || nowMillis()-e.lastWriteAttempt > p.opts.toRealTime(expiryRecordMaxAge).Milliseconds() {
		e.savedBody = nil
	}
	return nil
}

// findDeletable finds the marked packs, except those that are pinned or were marked recently. A longer retention may
// still save these.
func (p *expiryPass) findDeletable() {
	const markerDueAfter = 24 * time.Hour
	p.deletablePacks = map[archive.Name]bool{}
	for mark, names := range p.nonSegmentObjects.Marked {
		if nowMillis()-mark.Time < p.opts.toRealTime(markerDueAfter-listingMaxAge).Milliseconds() {
			continue
		}
		for _, n := range names {
			if n.Kind == archive.KindPack && n.From >= p.pinnedUpTo {
				p.deletablePacks[n] = true
			}
		}
	}
}

// saveExpiryRecord adds the objects that are about to be deleted to the record, and uploads it if it has changed.
func (p *expiryPass) saveExpiryRecord(ctx context.Context, deleted []archive.Name) error {
	e := &p.expiryRecord
	e.AddDeleted(deleted)
	body := object.EncodeExpired(e.Expired)
	if e.IsZero() || bytes.Equal(body, e.savedBody) {
		return nil
	}
	e.lastWriteAttempt = max(nowMillis(), e.lastWriteAttempt+1)
	_, size, err := p.archive.Write(ctx,
		archive.Name{Kind: archive.KindExpired, Epoch: p.epoch, Time: e.lastWriteAttempt}, body)
	if err != nil {
		return err
	}
	e.savedBody = body
	p.mu.Lock()
	defer p.publishAndUnlock()
	p.size.bytes += size
	return nil
}
