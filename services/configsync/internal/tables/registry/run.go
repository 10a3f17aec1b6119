package registry

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Run saves the buffered commits every commitInterval and writes the JSON files that are due, until ctx ends:
// then it saves and writes everything once more. It ends with ErrFaulted when a sync fails.
func (r *Registry) Run(ctx context.Context) error {
	commits := time.NewTicker(min(commitInterval, r.opts.FileSaveInterval))
	defer commits.Stop()
	saves := time.NewTimer(r.nextSaveDelay())
	defer saves.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return r.saveAtStop(context.WithoutCancel(ctx))
		case <-r.faulted.Done():
			return r.checkUsable()
		case <-commits.C:
			err = r.FlushCommits(ctx)
		case <-saves.C:
			err = r.saveChosenFiles(ctx, (*tableStore).isFileSaveDue)
			r.dropStaleChunks()
			saves.Reset(r.nextSaveDelay())
		case <-r.saveFilesNow:
			err = r.saveFiles(ctx)
		}
		// What failed is tried again at the next tick, and is in State meanwhile.
		if err != nil && ctx.Err() == nil {
			r.opts.Logger.Warn("tables could not be saved", "error", err)
		}
	}
}

// nextSaveDelay returns a random pause of at most FileSaveInterval. Nodes that got the same change at the same time
// should not write large files together.
func (r *Registry) nextSaveDelay() time.Duration {
	d := r.opts.FileSaveInterval
	return d - rand.N(d/4+1)
}

// saveAtStop saves all commits and files when Run ends.
func (r *Registry) saveAtStop(ctx context.Context) error {
	if err := r.checkUsable(); err != nil {
		return err
	}
	return errors.Join(r.FlushCommits(ctx), r.saveFiles(ctx))
}

// saveFiles writes the JSON files of the tables that have changed.
func (r *Registry) saveFiles(ctx context.Context) error {
	return r.saveChosenFiles(ctx, func(*tableStore) bool { return true })
}

func (r *Registry) saveChosenFiles(ctx context.Context, chosen func(*tableStore) bool) error {
	var errs []error
	for _, kind := range entry.Kinds() {
		if !chosen(r.stores[kind]) {
			continue
		}
		if err := r.stores[kind].saveFileIfChanged(ctx); err != nil {
			r.metrics.countSaveFailure(kind)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (r *Registry) dropStaleChunks() {
	for _, kind := range entry.Kinds() {
		r.stores[kind].fullTableChunks.DropStale(r.Snapshot(kind))
	}
}
