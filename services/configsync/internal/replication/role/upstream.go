package role

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/tandemlog/tandem/services/configsync/internal/remoting/follow"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Upstream chooses whom a slave follows: a configured RocketMQ broker until the log has had a Tandem master, and
// otherwise the leading peer.
type Upstream struct {
	javaFollower *follow.Follower // nil unless a RocketMQ master is configured
	peerSyncer   *syncer.Syncer
	followsJava  atomic.Bool // The RocketMQ master is followed.
}

// NewUpstream returns an Upstream that first follows the RocketMQ master, unless java is nil.
func NewUpstream(java *follow.Follower, tandem *syncer.Syncer) *Upstream {
	m := &Upstream{javaFollower: java, peerSyncer: tandem}
	m.followsJava.Store(java != nil)
	return m
}

// CheckMayFollowJava lets the tables follow a RocketMQ broker only as long as the storage may: until it knows of an
// epoch. Before the storage has answered, the node does not know, and the storage's error is returned.
func CheckMayFollowJava(r storageclient.Role) error {
	if r.Epoch > 0 {
		return follow.ErrHasEpochs.With("epoch", r.Epoch)
	}
	return r.NotMasterErr
}

// Follow keeps the tables of a slave until ctx ends or the registry fails for good.
func (m *Upstream) Follow(ctx context.Context) error {
	if m.javaFollower != nil {
		m.followsJava.Store(true)
		if err := m.javaFollower.Follow(ctx); !errors.Is(err, follow.ErrHasEpochs) {
			return err
		}
		m.followsJava.Store(false)
	}
	return m.peerSyncer.Follow(ctx)
}

// Master is whom the slave follows, or "".
func (m *Upstream) Master() string {
	if m.followsJava.Load() {
		return m.javaFollower.Master()
	}
	return m.peerSyncer.Master()
}

// HighestKnownEpoch is the highest epoch that the node knows of.
func (m *Upstream) HighestKnownEpoch() int64 { return m.peerSyncer.HighestKnownEpoch() }

// SyncNow runs a round of the sync now.
func (m *Upstream) SyncNow(ctx context.Context) error {
	if m.followsJava.Load() {
		return m.javaFollower.SyncNow(ctx)
	}
	return m.peerSyncer.SyncNow(ctx)
}

// Pull returns the table of a peer, or of the RocketMQ master.
func (m *Upstream) Pull(ctx context.Context, addr string, k entry.Kind) (*table.Table, error) {
	if m.javaFollower != nil && addr == m.javaFollower.Address() {
		return m.javaFollower.Pull(ctx, k)
	}
	return m.peerSyncer.Pull(ctx, addr, k)
}

// State returns the replication status of one table.
func (m *Upstream) State(k entry.Kind) syncer.TableStatus {
	if m.followsJava.Load() {
		return m.javaFollower.State(k)
	}
	return m.peerSyncer.State(k)
}
