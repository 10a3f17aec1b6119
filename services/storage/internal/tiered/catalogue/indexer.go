package catalogue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// sweptFile has the time of the last sweep, in Unix milliseconds.
const sweptFile = "swept"

// indexer is the goroutine that builds the pages and publishes the views.
type indexer struct {
	*Catalogue
	currentView    *view // the published view
	epochHistory   epochs.History
	lastPageSerial uint64
	// deletionMarkers has the packs and indexes that each deletion marker of the sources names.
	deletionMarkers map[archive.Name][]markedObject
	// sweptAt is when the last complete sweep began. Pages beyond unsweptFromOffset may have missed a deletion marker.
	sweptAt           time.Time
	unsweptFromOffset int64
	// objectsMissingSince and nextSearch are zero unless objects are missing.
	objectsMissingSince, nextSearch time.Time
	// lastStepFailed makes the next step find the sources again, as an operator may have copied a parent archive.
	lastStepFailed bool
	// expectedAfterMove has no ranges unless the archive is being moved.
	expectedAfterMove rangesExpectedAfterMove
}

func (k *indexer) run(ctx context.Context) {
	retry := backoff.Backoff{Min: 100 * time.Millisecond, Max: 30 * time.Second}
	var failing time.Time
	for ctx.Err() == nil {
		began := time.Now()
		err := k.step(ctx)
		if ctx.Err() != nil {
			return
		}
		k.recordTaskResult(taskIndex, err)
		k.lastStepFailed = err != nil && !errors.Is(err, ErrBehind)
		k.scheduleMissingSearch(began)
		pause, wake := retry.Next(), k.wakeUrgently
		switch {
		case err == nil:
			retry.Reset()
			pause, wake, failing = quietTime, k.wakeIndexer, time.Time{}
		case failing.IsZero():
			failing = time.Now()
		case errors.Is(err, ErrBehind): // This can last for ever, so requests must become rare.
			pause = max(pause, min(time.Since(failing)/2, quietTime))
		}
		if err != nil && !backoff.Sleep(ctx, min(pause, time.Second)) {
			return
		}
		if pause -= time.Second; !k.nextSearch.IsZero() {
			pause = min(pause, time.Until(k.nextSearch))
		}
		timer := time.NewTimer(pause)
		select {
		case answer := <-k.missingReportRequests:
			answer <- k.findMissing(ctx)
		case <-timer.C:
		case <-wake:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// step does what is due. It makes no request if nothing is.
func (k *indexer) step(ctx context.Context) error {
	target := k.opts.Node.First()
	k.epochHistory = k.opts.Node.History()
	if w := k.removalTarget.Load(); w != nil && w.epochID == k.epochHistory.Last().ID {
		target = max(target, w.offset)
	}
	if target == 0 {
		return nil
	} else if len(k.epochHistory) == 0 {
		return ErrBehind
	}
	if k.needsReload.Swap(false) || k.currentView == nil || !k.matchesHistory(k.currentView) {
		if err := k.loadView(ctx, archive.End); err != nil {
			k.needsReload.Store(true)
			return err
		}
	}
	due := k.sweepIsDue()
	known := k.currentView.sources != nil &&
		k.currentView.sources[len(k.currentView.sources)-1].LogIdentity.ID == k.epochHistory[0].ID
	var refresh error // The known sources stay in use, so that a parent which fails does not hold retention.
	if due || !known || k.lastStepFailed {
		if refresh = k.findSources(ctx); refresh != nil && !known {
			return refresh
		}
	}
	if due && refresh == nil {
		if err := k.dropOutdatedPages(ctx); err != nil {
			return err
		}
	}
	var behind error
	for behind == nil && k.currentView.indexedEnd() < target {
		behind = k.indexNextBatch(ctx, target)
	}
	if behind != nil && !errors.Is(behind, ErrBehind) {
		return behind
	}
	if err := k.sweepForMissingObjects(ctx, due && refresh == nil); err != nil {
		return err
	}
	k.dropExpectedIfArrived()
	return cmp.Or(refresh, behind)
}

// sweepIsDue reports whether the pages are to be compared with the bucket now.
func (k *indexer) sweepIsDue() bool {
	if k.needsFullSweep.Swap(false) {
		k.unsweptFromOffset = 0
	}
	pause := k.opts.toRealTime(sweepEvery)
	if k.currentView.firstFault != nil || k.currentView.hasDamagedRecords {
		pause = quietTime / 2
	}
	return len(k.currentView.pages) > 0 &&
		(time.Since(k.sweptAt).Abs() >= pause || k.unsweptFromOffset != archive.End ||
			k.currentView.hasMissingOrDamaged && !time.Now().Before(k.nextSearch))
}

// loadView makes the view from the newest pages that follow each other, as far as they are valid, fit the history and
// begin below an offset.
func (k *indexer) loadView(ctx context.Context, below int64) error {
	files, err := k.opts.FS.ReadDir(k.opts.PageFolder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errDisk.Wrap(err)
	}
	newest := map[int64]page{}
	for _, f := range files {
		if p, ok := parsePageName(f.Name); ok {
			newest[p.From], k.lastPageSerial = p, max(k.lastPageSerial, p.serial)
		}
	}
	if err := k.loadExpectedRanges(newest); err != nil {
		return err
	}
	v := &view{extentPositions: map[queueKey]int{}}
	if k.currentView != nil {
		v.sources = k.currentView.sources
	}
	for p, ok := newest[0]; ok && p.From < below && ctx.Err() == nil; p, ok = newest[v.indexedEnd()] {
		p, segments, err := k.readPage(p)
		if vfs.IsScarce(err) {
			return errDisk.Wrap(err)
		} else if err != nil || p.historyHash != historyFingerprint(k.opts.URL, k.epochHistory, p.To) ||
			len(v.pages) > 0 && p.parentsHash != v.pages[0].parentsHash {
			k.opts.Log.InfoContext(ctx, "the catalogue of the archive is built again", "from", p.From, "error", err)
			break
		}
		for i := range segments {
			v.addSegment(&p, &segments[i])
		}
		v.pages = append(v.pages, p)
	}
	if k.currentView == nil {
		text, _ := durable.ReadFile(k.opts.FS, filepath.Join(k.opts.PageFolder, sweptFile)) // If missing, sweep all.
		ms, _ := strconv.ParseInt(string(text), 10, 64)
		k.sweptAt = time.UnixMilli(ms)
	}
	if ctx.Err() == nil {
		k.commitView(v)
	}
	return ctx.Err()
}

// commitView publishes a view, and removes the files that it does not need.
func (k *indexer) commitView(v *view) {
	if k.currentView = v; v.firstFault == nil {
		k.recordTaskResult(taskFault, nil)
	} else {
		k.recordTaskResult(taskFault, v.firstFault)
	}
	k.publishView(v)
	needed := map[string]bool{sweptFile: true, expectedFile: len(k.expectedAfterMove.Ranges) > 0}
	for _, p := range v.pages {
		needed[p.fileName()] = true
	}
	files, _ := k.opts.FS.ReadDir(k.opts.PageFolder) // What stays is removed the next time.
	for _, f := range files {
		if !needed[f.Name] {
			_ = k.opts.FS.Remove(filepath.Join(k.opts.PageFolder, f.Name))
		}
	}
}

// findSources drops all pages if they were made for other parents.
func (k *indexer) findSources(ctx context.Context) error {
	sources, err := k.opts.Sources(ctx, k.epochHistory[0].ID)
	if err != nil {
		return err
	}
	v := k.currentView.clone()
	if len(v.pages) > 0 && v.pages[0].parentsHash != parentsFingerprint(sources) {
		v = &view{extentPositions: map[queueKey]int{}}
	}
	v.sources = sources
	k.commitView(v)
	return nil
}

func parentsFingerprint(sources []SourceArchive) (sum uint64) {
	for _, s := range sources[:len(sources)-1] {
		sum ^= historyFingerprint(fmt.Sprint(s.LogIdentity, s.Range), s.History, s.To)
	}
	return sum
}

// writePage makes a new version of a page, which counts from the next load on.
func (k *indexer) writePage(p *page, segments []segment) error {
	k.lastPageSerial++
	p.serial, p.historyHash, p.parentsHash = k.lastPageSerial,
		historyFingerprint(k.opts.URL, k.epochHistory, p.To), parentsFingerprint(k.currentView.sources)
	data := p.encode(segments)
	p.fileSize = int64(len(data))
	return k.writeFile(p.fileName(), data)
}

func (k *indexer) writeFile(name string, data []byte) error {
	err := durable.MkdirAll(k.opts.FS, k.opts.PageFolder)
	if err == nil {
		err = durable.WriteFile(k.opts.FS, filepath.Join(k.opts.PageFolder, name), data)
	}
	if err != nil {
		return errDisk.Wrap(err)
	}
	return nil
}

// readSegments reads a page of the view.
func (k *indexer) readSegments(p page) ([]segment, error) {
	_, segments, err := k.readPage(p)
	if err != nil {
		k.needsReload.Store(true)
		return nil, errDisk.Wrap(err)
	}
	return segments, nil
}

func (k *indexer) recordSweepTime(at time.Time) {
	k.sweptAt, k.unsweptFromOffset = at, archive.End
	// An older time only makes the next start check more.
	_ = k.writeFile(sweptFile, strconv.AppendInt(nil, at.UnixMilli(), 10))
}
