package replica

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

const (
	// objectionTime is how long the other replicas have to object to a snapshot before it is completed.
	objectionTime = time.Second
	// rememberedMarks is how many of its own checksums a replica keeps for late objections.
	rememberedMarks = 16
)

// agreement compares this replica's checksums with those in the log. The replica that publishes a snapshot appends its
// checksum, and each replica with another one objects by appending its own.
type agreement struct {
	patience time.Duration // It is objectionTime.

	mu   sync.Mutex
	own  []ownChecksum // The newest one is last.
	last int64         // It is the index of the last entry with another checksum than this replica's, or 0.
}

type ownChecksum struct {
	checksum
	appended bool
}

// note takes this replica's checksum at a mark.
func (a *agreement) note(c checksum) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.own = append(a.own[max(0, len(a.own)-rememberedMarks+1):], ownChecksum{checksum: c})
}

// compare takes a checksum at an index of the log. If this replica has another one, it returns that.
func (a *agreement) compare(theirs checksum, index int64) (own checksum, differs bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := a.find(theirs.mark)
	if i < 0 || a.own[i].sum == theirs.sum {
		return checksum{}, false
	}
	a.last = index
	return a.own[i].checksum, true
}

func (a *agreement) find(mark int64) int {
	return slices.IndexFunc(a.own, func(c ownChecksum) bool { return c.mark == mark })
}

// claim reports whether this replica has yet to append its checksum for a mark, which the caller then does.
func (a *agreement) claim(mark int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := a.find(mark)
	if i < 0 || a.own[i].appended {
		return false
	}
	a.own[i].appended = true
	return true
}

// differsAfter reports whether the log has shown a difference behind an index.
func (a *agreement) differsAfter(index int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last > index
}

// differs reports a difference since the mark before the last one. The last mark's checksums may be yet to come.
func (a *agreement) differs() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.own) > 0 && a.last > a.own[max(0, len(a.own)-2)].mark
}

func (r *Replica) applyChecksum(ctx context.Context, theirs checksum, index int64) {
	own, differs := r.agreement.compare(theirs, index)
	if !differs {
		return
	}
	r.options.Logger.Error("this replica differs from another one", slog.Any("error", ErrDiverged.With("mark", own.mark)))
	r.background.Go(func() {
		if err := r.appendChecksum(ctx, own); err != nil && ctx.Err() == nil {
			r.options.Logger.Error("the replica could not report the difference to the others", slog.Any("error", err))
		}
	})
}

func (r *Replica) appendChecksum(ctx context.Context, own checksum) error {
	if !r.agreement.claim(own.mark) {
		return nil
	}
	_, err := r.appendEntry(ctx, checksumChannel, own.encode())
	return err
}

// awaitObjections fails if the log shows a difference behind an index, once the others have had their time.
func (r *Replica) awaitObjections(ctx context.Context, asked time.Time, after int64) error {
	if !backoff.Sleep(ctx, r.agreement.patience-time.Since(asked)) {
		return ctx.Err()
	}
	if err := r.Read(ctx, ledger.Linearizable, func() {}); err != nil {
		return err
	}
	if r.agreement.differsAfter(after) {
		return ErrDiverged
	}
	return nil
}
