package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/atomictime"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

// Dataset is something of which each node keeps a copy with a version.
type Dataset int

// The datasets are the four tables, the accounts, and the coordinator's snapshots.
const (
	Topics Dataset = iota
	Groups
	Offsets
	DelayOffsets
	Accounts
	Snapshots
	datasetCount
)

// Version identifies a state of a dataset.
type Version struct {
	// DocumentID distinguishes histories that may have the same epochs, such as two documents of accounts.
	DocumentID     string
	Epoch, Counter int64
	// Checksum is equal for equal content. It is 0 for a dataset that has no checksum.
	Checksum uint64
}

// includes reports whether a copy of version v has all changes up to other. A later epoch proves nothing, because its
// leader may have begun without an unconfirmed change.
func (v Version) includes(other Version) bool {
	return v.DocumentID == other.DocumentID && v.Epoch == other.Epoch && v.Counter >= other.Counter
}

// VersionSource reads the versions of one dataset, at this node and at its peers.
type VersionSource struct {
	// LocalVersion returns the version that this node has saved.
	LocalVersion func() Version
	// PeerVersion asks the process at a peer's listed address which version it has saved. epoch is the leader's epoch.
	PeerVersion func(ctx context.Context, peer string, epoch int64) (Version, error)
}

// Options of a Confirmer.
type Options struct {
	// Peers are the other config sync nodes of this site. A standby confirms no send, so it is not among them.
	Peers []string
	// LeadingEpoch returns the epoch in which the node leads and a channel that is closed at its end, or an error.
	LeadingEpoch func() (int64, <-chan struct{}, error)
	// StorageRole returns what the node's storage has said last.
	StorageRole func() storageclient.Role
	// CommitVersions returns nil when the node's storage, and as many others as a send needs, have committed the
	// versions.
	CommitVersions func(context.Context, *storagev1.NoteTablesRequest) error
	Tracer         tabletrace.Tracer
}

// Confirmer knows what this node's peers have saved. All methods except SetVersionSource may be called concurrently.
type Confirmer struct {
	opts           Options
	versionSources [datasetCount]VersionSource

	awaitCallCount atomic.Int64
	waitsBegun     *watermark.Mark // It follows awaitCallCount.

	// A fetch of snapshots does not name its caller. peerSnapshotVersion is the highest version that any caller has,
	// and lastSnapshotFetch is the time of the last fetch.
	peerSnapshotVersion *watermark.Mark
	lastSnapshotFetch   atomictime.Time

	mu           sync.Mutex
	peerVersions map[peerDataset]Version // the last answers of the peers
}

// peerDataset names one peer's copy of one dataset.
type peerDataset struct {
	peer    string
	dataset Dataset
}

// New returns a Confirmer that has no sources yet.
func New(o Options) *Confirmer {
	return &Confirmer{
		opts: o, waitsBegun: watermark.New(0), peerSnapshotVersion: watermark.New(0),
		peerVersions: map[peerDataset]Version{},
	}
}

// SetVersionSource sets the source of a dataset. It must be called before the node serves.
func (r *Confirmer) SetVersionSource(dataset Dataset, source VersionSource) {
	r.versionSources[dataset] = source
}

// WaitsBegun grows whenever a change begins to wait. The leader then sends its tables at once.
func (r *Confirmer) WaitsBegun() *watermark.Mark { return r.waitsBegun }

// RequiredPeerCount returns how many peers must save a change now, so that it has as many copies as a confirmed send.
// Only a master's storage knows that number, so all peers are required when the storage has just lost its role.
func (r *Confirmer) RequiredPeerCount() (count int, isKnown bool) {
	if role := r.opts.StorageRole(); role.IsWritableMaster {
		return min(role.RequiredAcks, len(r.opts.Peers)), true
	}
	return len(r.opts.Peers), false
}

// peerHasSaved reports whether a peer has saved a version. It asks the peer unless an earlier answer has shown that.
func (r *Confirmer) peerHasSaved(ctx context.Context, at peerDataset, want Version, epoch int64) (bool, error) {
	r.mu.Lock()
	has, known := r.peerVersions[at]
	r.mu.Unlock()
	if known && has.includes(want) {
		return true, nil
	}
	has, err := r.versionSources[at.dataset].PeerVersion(ctx, at.peer, epoch)
	if err != nil {
		return false, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.peerVersions[at] = has
	return has.includes(want), nil
}

// FollowerSilence is the time without a fetch of snapshots after which no node counts as a follower.
const FollowerSilence = 3 * time.Second

// RecordSnapshotFetch records that a node fetches snapshots. version is the snapshot of this node that it has, or 0.
func (r *Confirmer) RecordSnapshotFetch(version int64) {
	r.lastSnapshotFetch.Store(time.Now())
	r.peerSnapshotVersion.Advance(version)
}

// PeerSnapshotVersion returns the highest version of this node's snapshots that another node has fetched.
func (r *Confirmer) PeerSnapshotVersion() int64 { return r.peerSnapshotVersion.Load() }

func (r *Confirmer) hasSnapshotFetcher() bool {
	return time.Since(r.lastSnapshotFetch.Load()) < FollowerSilence
}
