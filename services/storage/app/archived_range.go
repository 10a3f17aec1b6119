package app

import (
	"context"
	"path/filepath"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/storage/internal/rpc"
	"github.com/tandemlog/tandem/services/storage/internal/tiered/archivedrange"
	"github.com/tandemlog/tandem/services/storage/internal/tiered/catalogue"
)

var errDrillOnlyReads = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_READ_ONLY",
	"a drill does not change the archive").WithRemedy("run the command for the live broker group")

// openArchivedRange reads the log's archived range, which every node keeps, with or without archive.url.
func (a *app) openArchivedRange() (err error) {
	c := a.cfg
	o := archivedrange.Options{FS: a.fs, Root: c.StorePathRootDir, CommitLog: readingNode{a}, Logger: a.env.Logger}
	if c.Archive.URL != "" {
		o.URL = bucket.Config{URL: c.Archive.URL}.Portable()
	}
	if a.archivedRange, err = archivedrange.Open(o); err != nil {
		return err
	}
	if a.archivedRange.Current() == nil {
		a.inferArchivedRange()
	}
	a.peers.ArchivedRange = &rpc.ArchivedRangeCarrier{Tracker: a.archivedRange, LacksArchive: c.Archive.URL == ""}
	if noted := a.archivedRange.Current().GetUrl(); noted != "" && noted != o.URL {
		a.env.Logger.Warn("archive.url differs from the address at which the log was archived; "+
			"consumers wait for any archived message that this node cannot find", "url", o.URL, "noted_url", noted)
	}
	if c.Archive.URL != "" {
		return nil
	}
	a.store.SetArchive(archivedrange.UnconfiguredArchive{Tracker: a.archivedRange})
	set := instrument.New(a.env.MeterProvider.Meter(scope + "archive"))
	set.Gauges("storage.archive.failing", "{node}", "1 while something is wrong with the archive; Status says what.",
		func(observe instrument.Observe) {
			if a.missingArchiveFailure() != nil {
				observe(1)
			}
		})
	return set.Err()
}

// inferArchivedRange makes the archived range for a folder of version 0.5.0. That release gave an archive up by a start
// without archive.url, and from then on removed files that its catalogue did not reach.
func (a *app) inferArchivedRange() {
	root := a.cfg.StorePathRootDir
	url, err := durable.ReadFile(a.fs, filepath.Join(root, archiveURLFile))
	if err != nil {
		return
	}
	reach := catalogue.SavedIndexedEnd(a.fs, filepath.Join(root, catalogueFolder))
	if a.cfg.Archive.URL == "" && !a.lastMasterHasArchived(reach) {
		a.archivedRange.ForgetArchive()
		a.env.Logger.Warn("an earlier release has archived this log, and the archive counts as turned off",
			"url", string(url), "remedy", "if that is a mistake, set archive.url and restart the node")
	} else if reach >= a.log.FirstOffset() {
		a.archivedRange.AssumeArchived(bucket.Config{URL: string(url)}.Portable(), reach)
	}
}

// lastMasterHasArchived reports whether a catalogue that reaches an offset proves that the archive was not turned off.
// Turning it off takes a restart of the master, but only with ha.failover is that certain to begin another epoch.
func (a *app) lastMasterHasArchived(reach int64) bool {
	return a.cfg.HA.Failover && reach >= a.log.FirstOffset() && reach > a.role.State().Lineage.Epochs.Last().Start
}

// missingArchiveFailure is nil unless the node needs an archive.url for its older messages.
func (a *app) missingArchiveFailure() *storagev1.ArchiveFailure {
	if a.cfg.Archive.URL != "" {
		return nil
	}
	return archivedrange.UnconfiguredArchive{Tracker: a.archivedRange}.Failure()
}

// rangeAndCatalogue implements archiver.RangeTracker.
type rangeAndCatalogue struct {
	*archivedrange.Tracker

	catalogue *catalogue.Catalogue
}

func (p rangeAndCatalogue) Recheck() { p.catalogue.RequestFullSweep() }

// giveUpArchive answers GiveUpArchivedPast.
func (a *app) giveUpArchive(ctx context.Context, validateOnly bool) (*storagev1.GiveUpArchivedPastResponse, error) {
	if err := a.role.CheckWritable(); err != nil {
		return nil, err
	}
	if a.archiver != nil {
		return a.giveUpMissing(ctx, validateOnly)
	}
	out := &storagev1.GiveUpArchivedPastResponse{AbandonedUrl: a.archivedRange.Current().GetUrl()}
	if older, exists := a.archivedRange.RangeBeforeLocalLog(); exists {
		out.LogBytes = older.To - older.From
	}
	if validateOnly || out.GetAbandonedUrl() == "" {
		return out, nil
	}
	a.archivedRange.ForgetArchive()
	a.env.Logger.WarnContext(ctx, "an operator has given the archive up", "url", out.GetAbandonedUrl())
	return out, a.archivedRange.Save(ctx)
}

func (a *app) giveUpMissing(ctx context.Context, validateOnly bool) (*storagev1.GiveUpArchivedPastResponse, error) {
	if a.cfg.HA.Drill {
		return nil, errDrillOnlyReads
	}
	missing, size, err := a.catalogue.MissingRanges(ctx)
	if err != nil && a.archiver.Status().GetFailure().GetReason() == parents.ErrFails.Reason {
		return nil, parents.ErrFails.Wrap(err) // Its remedy names the command for a parent that does not answer.
	}
	out := &storagev1.GiveUpArchivedPastResponse{LogBytes: size}
	if err != nil || validateOnly || len(missing) == 0 {
		return out, err
	}
	if err := a.archiver.GiveUpMissing(ctx, missing); err != nil {
		return nil, err
	}
	a.env.Logger.WarnContext(ctx, "an operator has given up what the archive lacks",
		"from", missing[0].From, "to", missing[len(missing)-1].To, "bytes", out.GetLogBytes())
	a.catalogue.RequestFullSweep() // The catalogue takes the new gaps in.
	return out, nil
}
