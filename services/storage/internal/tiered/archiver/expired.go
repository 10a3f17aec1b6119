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

// recordAge is the age at which an unchanged record of expiry is written again. So no lifecycle rule for old objects
// deletes the record, or makes it cold.
const recordAge = 24 * time.Hour

// expiryRecord is a master's copy of the record of expiry.
type expiryRecord struct {
	archive.Expired
	// joined has the records of other masters that it includes, and is nil before the first pass.
	joined map[archive.Name]bool
	// saved is the body that the archive has, and time is when this master last tried to write one.
	saved []byte
	time  int64
}

// loadRecord reads the records of other masters, and notes whether this master's own record is due.
func (p *pass) loadRecord(ctx context.Context) error {
	e, others := &p.expired, map[archive.Name]bool{}
	complete := e.joined != nil
	for _, n := range p.rest.Names {
		if n.Kind == archive.KindExpired && n.Epoch != p.epoch {
			others[n], complete = true, complete && e.joined[n]
		}
	}
	if !complete {
		found, err := p.objects.Expired(ctx, p.history)
		if err != nil {
			return err
		} else if found.Partial { // A new record would replace the cold one, and lack what that has.
			return bucket.ErrCold.With("folder", archive.KindExpired)
		}
		e.Join(found)
	}
	e.joined = others
	listed := slices.ContainsFunc(p.rest.Names, func(n archive.Name) bool {
		return n.Kind == archive.KindExpired && n.Epoch == p.epoch && n.Time == e.time
	})
	if !listed || now()-e.time > p.o.scaled(recordAge).Milliseconds() {
		e.saved = nil
	}
	return nil
}

// findDeletable leaves out the pinned packs, and those with a young mark, which a longer retention may still save.
func (p *pass) findDeletable() {
	const markRipe = 24 * time.Hour
	p.deletable = map[archive.Name]bool{}
	for mark, names := range p.rest.Marked {
		if now()-mark.Time < p.o.scaled(markRipe-listingLife).Milliseconds() {
			continue
		}
		for _, n := range names {
			if n.Kind == archive.KindPack && n.From >= p.pinned {
				p.deletable[n] = true
			}
		}
	}
}

// saveRecord adds the objects that are about to be deleted to the record, and writes it unless the archive has it.
func (p *pass) saveRecord(ctx context.Context, deleted []archive.Name) error {
	e := &p.expired
	e.AddDeleted(deleted)
	body := object.EncodeExpired(e.Expired)
	if e.IsZero() || bytes.Equal(body, e.saved) {
		return nil
	}
	e.time = max(now(), e.time+1)
	_, size, err := p.objects.Write(ctx, archive.Name{Kind: archive.KindExpired, Epoch: p.epoch, Time: e.time}, body)
	if err != nil {
		return err
	}
	e.saved = body
	p.mu.Lock()
	defer p.unlock()
	p.size.bytes += size
	return nil
}
