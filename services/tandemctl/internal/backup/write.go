package backup

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Errors of Write. The archive is of no use after any error.
var (
	ErrOvertaken = errdefs.New(errdefs.Unavailable, "BACKUP_OVERTAKEN",
		"a failover or retention has changed the commit log during the backup").
		WithRemedy("repeat the backup")
	ErrBehind = errdefs.New(errdefs.FailedPrecondition, "BACKUP_NODE_BEHIND", "the node lacks a part of the master's log").
			WithRemedy("name a slave of this broker group that is in sync, or leave --from out")
	ErrLogDamaged = errdefs.New(errdefs.DataLoss, "BACKUP_LOG_DAMAGED",
		"a record of the log is damaged, and no node that answers has a sound copy").
		WithRemedy("start a node that has one, or keep your older backups and take this one with --allow-damage")
)

// Storage is a node of a broker group, as *client.Admin is.
type Storage interface {
	Status(ctx context.Context) (*client.NodeStatus, error)
	ListAllQueues(ctx context.Context) ([]*client.Queue, error)
	Range(ctx context.Context, from, to int64, w io.Writer) (int64, error)
	Scrub(ctx context.Context, req *storagev1.ScrubRequest, f func(*storagev1.ScrubResponse) error) error
}

// Tables is a config sync node, as *config.Admin is.
type Tables interface {
	Export(ctx context.Context, kinds ...config.Kind) ([]*config.File, error)
	ExportWithProgress(ctx context.Context, kinds ...config.Kind) ([]*config.File, error)
	ExportAccounts(ctx context.Context) ([]byte, error)
}

// Source is a broker group.
type Source struct {
	// Master is its master, and Tables the config sync node that leads.
	Master Storage
	Tables Tables
	// Log is the node whose log is read: the master, or a slave that catches up with it within Patience.
	Log      Storage
	Patience time.Duration
	// Others are asked for the records that are damaged at Log. AllowDamage takes those that none of them has either.
	Others      []Storage
	AllowDamage bool
}

// Write writes an archive of the group to w.
func Write(ctx context.Context, w io.Writer, s Source) (*Manifest, error) {
	before, err := s.Master.Status(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now() // A consumer group that the offsets lack has started after this time.
	// The order makes it consistent: offsets count no later message than the end, and each message has its topic.
	offsets, err := s.Tables.ExportWithProgress(ctx,
		configsyncv1.Kind_KIND_CONSUMER_OFFSETS, configsyncv1.Kind_KIND_DELAY_OFFSETS)
	if err != nil {
		return nil, err
	}
	m, err := s.manifest(ctx, before, began)
	if err != nil {
		return nil, err
	}
	if last := len(offsets) - 1; last >= 0 && offsets[last].Name == object.ProgressTable {
		offsets, m.progress = offsets[:last], offsets[last].Data
	}
	names, err := s.Tables.Export(ctx, configsyncv1.Kind_KIND_TOPICS, configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS)
	if err != nil {
		return nil, err
	}
	if err := s.addAccounts(ctx, m); err != nil {
		return nil, err
	}
	a := &archive{tar: tar.NewWriter(w), time: m.Time}
	if err := a.head(m, slices.Concat(names, offsets)); err != nil {
		return nil, err
	}
	log := logCopy{Source: s, m: m, master: before}
	for at := m.First; at < m.End; at += m.FileSize {
		name, size := m.logFile(at)
		err := a.add(name, size, func(w io.Writer) (int64, error) { return size, log.file(ctx, at, w) })
		if e := errdefs.As(err); e != nil && e.Class == errdefs.OutOfRange {
			return nil, ErrOvertaken.Wrap(err)
		} else if err != nil {
			return nil, err
		}
	}
	if err := log.unchanged(ctx, s.Log, m.End); err != nil {
		return nil, err
	}
	if err := a.addBytes(sumsName, slices.Clone(a.sums)); err != nil {
		return nil, err
	}
	return m, a.tar.Close()
}

// manifest fixes the part of the log that is copied: all that the master has in its queues now.
func (s Source) manifest(ctx context.Context, before *client.NodeStatus, began time.Time) (*Manifest, error) {
	master, err := s.Master.Status(ctx)
	if err != nil {
		return nil, err
	}
	if !sameHistory(before, master, math.MaxInt64) { // the offsets may count messages that are truncated
		return nil, ErrOvertaken.WithMsg("the master has changed during the backup")
	}
	m := &Manifest{
		Format: format, Cluster: master.GetCluster(), Broker: master.GetBrokerName(),
		Time: began.UTC().Truncate(time.Second), FileSize: master.GetFileSize(),
		SharedRoutes: epochs.IDHasSharedRoutesTag(master.GetLogId()),
	}
	// A confirmed put may be ahead of the queues, and only their end is sure to be the end of a record.
	node, err := s.await(ctx, before, max(master.GetWatermarks().GetReadableOffset(),
		master.GetWatermarks().GetDispatchedOffset()))
	if err != nil {
		return nil, err
	}
	m.First, m.End = node.GetWatermarks().GetFirstOffset(), node.GetWatermarks().GetDispatchedOffset()
	if m.First == 0 {
		return m, nil
	}
	m.pastKnown = master.GetArchivedPast() != nil
	if m.Older, err = olderOf(master, m); err != nil {
		return nil, err
	}
	// If retention goes on meanwhile, the first file cannot be read, and so these do not count.
	queues, err := s.Log.ListAllQueues(ctx)
	for _, q := range queues {
		if q.GetMinQueueOffset() > 0 {
			m.Starts = append(m.Starts, Start{Topic: q.GetTopic(), Queue: q.GetQueueId(), Offset: q.GetMinQueueOffset()})
		}
	}
	return m, err
}

// await returns the status of s.Log once its queues have the master's log up to end.
func (s Source) await(ctx context.Context, master *client.NodeStatus, end int64) (*client.NodeStatus, error) {
	for late := time.Now().Add(s.Patience); ; {
		node, err := s.Log.Status(ctx)
		if err != nil {
			return nil, err
		}
		has := node.GetWatermarks().GetDispatchedOffset()
		switch {
		case has >= end && sameHistory(master, node, has):
			return node, nil
		case time.Now().After(late):
			return nil, ErrBehind.With("has", has).With("needs", end)
		case !backoff.Sleep(ctx, 20*time.Millisecond):
			return nil, ctx.Err()
		}
	}
}

// sameHistory reports whether the same masters have written both logs below end.
func sameHistory(a, b *client.NodeStatus, end int64) bool {
	if a.GetCluster() != b.GetCluster() || a.GetBrokerName() != b.GetBrokerName() {
		return false
	}
	last := func(s *client.NodeStatus) (id uint64) {
		for _, e := range s.GetEpochs() {
			if e.GetStartOffset() < end {
				id = e.GetId()
			}
		}
		return id
	}
	return last(a) == last(b)
}

// archive writes entries, and notes their checksums.
type archive struct {
	tar  *tar.Writer
	time time.Time
	sums []byte
}

func (a *archive) head(m *Manifest, tables []*config.File) error {
	text, err := json.Marshal(storedManifest{m, m.progress, m.pastKnown, m.accounts})
	if err != nil {
		return err
	}
	if err := a.addBytes(manifestName, append(text, '\n')); err != nil {
		return err
	}
	for _, f := range tables {
		if err := a.addBytes(tablesDir+"/"+f.Name, f.Data); err != nil {
			return err
		}
	}
	return nil
}

func (a *archive) addBytes(name string, data []byte) error {
	return a.add(name, int64(len(data)), bytes.NewReader(data).WriteTo)
}

func (a *archive) add(name string, size int64, write func(io.Writer) (int64, error)) error {
	header := &tar.Header{Name: name, Size: size, Mode: int64(vfs.FileMode), ModTime: a.time}
	if err := a.tar.WriteHeader(header); err != nil {
		return err
	}
	sum := sha256.New()
	_, err := write(io.MultiWriter(a.tar, sum))
	a.sums = append(a.sums, sumLine(sum.Sum(nil), name)...)
	return err
}

// sumLine is a line as sha256sum writes it.
func sumLine(sum []byte, name string) string { return fmt.Sprintf("%x  %s\n", sum, name) }
