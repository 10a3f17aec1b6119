package app

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/tiered/catalogue"
)

// catalogueFolder has the node's catalogue of the archive.
const catalogueFolder = "tandem/archive"

// openCatalogue lets the store read old messages from a bucket. It loads nothing, so a start does not wait for it.
func (a *app) openCatalogue(b bucket.Bucket, formerURL string) (err error) {
	c := a.cfg
	a.catalogue, err = catalogue.New(catalogue.Options{
		FS: a.fs, PageFolder: filepath.Join(c.StorePathRootDir, catalogueFolder), URL: c.Archive.URL,
		Node:      readingNode{a},
		FormerURL: formerURL, ExpiryHourLength: c.Archive.Hour,
		Sources: func(ctx context.Context, logID uint64) ([]catalogue.SourceArchive, error) {
			return a.archiveSources(ctx, b, remote.Log{Cluster: c.BrokerClusterName, Broker: c.BrokerName, ID: logID})
		},
		ArchivedRange: a.archivedRange.Archived,
		Log:           a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "archive"),
	})
	if err == nil {
		a.store.SetArchive(a.catalogue)
	}
	return err
}

// archiveSources returns the archives of a log's parents, and then its own.
func (a *app) archiveSources(ctx context.Context, b bucket.Bucket, log remote.Log) ([]catalogue.SourceArchive, error) {
	found, err := a.parents.Find(ctx, log)
	if errors.Is(err, parents.ErrUnknown) {
		return nil, catalogue.ErrBehind
	} else if err != nil {
		return nil, err
	}
	var sources []catalogue.SourceArchive
	own := catalogue.SourceArchive{Range: archive.Range{To: archive.End}, LogIdentity: log, Archive: remote.New(b, log)}
	for _, p := range found {
		source := catalogue.SourceArchive{
			Range: p.Range, LogIdentity: p.Log, Archive: p.Archive, History: p.History, UnrecordedGaps: p.GivenUp,
		}
		if a.archiver.IsPastAllRetentions(p.Time) { // A log without a master expires only by an operator's deletion.
			source.UnrecordedGaps = append([]archive.Range{p.Range}, p.GivenUp...)
		}
		sources = append(sources, source)
		own.From = p.To
	}
	return append(sources, own), nil
}

// readingNode is catalogue.Node.
type readingNode struct{ *app }

// First is 0 on a slave of a RocketMQ master, so that no reader waits for an archive which that master never writes.
func (n readingNode) First() int64 {
	if n.followsRocketMQ() {
		return 0
	}
	return n.log.FirstOffset()
}

func (n readingNode) FileSize() int64         { return n.log.FileSize() }
func (n readingNode) History() epochs.History { return archivedNode(n).State().CommitLog.History }
func (n readingNode) EpochID() uint64         { return n.role.EpochID() }

func (n readingNode) QueueFirst(topic string, queueID int32, offset int64) (int64, error) {
	if q := n.queues.Lookup(topic, queueID); q != nil {
		return q.MinFrom(offset)
	}
	return 0, nil
}
