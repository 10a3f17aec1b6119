package snapshot

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
)

// A restore leaves a file for the first leader on one node. The other nodes start empty, and any of them may lead
// first, so the file travels with the fetches of snapshots until a leader has taken it over.

func (f *File) restoredPath() string {
	return filepath.Join(filepath.Dir(f.path), newfolder.ConsumersName)
}

// DerivesFromLeader reports whether a leader has taken the snapshot, or the one with which its acting master began.
func (s *Snapshot) DerivesFromLeader() bool { return s.Version > 0 }

// ReadRestored returns the file that a restore has left for the first leader, unless a leader has taken it over.
func (f *File) ReadRestored() (data []byte, found bool, err error) {
	if f.Latest().DerivesFromLeader() {
		return nil, false, nil
	} else if offered := f.peerRestoreFile.Load(); offered != nil {
		return *offered, true, nil
	} else if !f.hasRestore.Load() {
		return nil, false, nil
	}
	data, err = durable.ReadFile(f.fsys, f.restoredPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	return data, true, nil
}

// WantsRestored reports whether the node would need a peer's file of a restore if it led now.
func (f *File) WantsRestored() bool {
	return !f.Latest().DerivesFromLeader() && f.peerRestoreFile.Load() == nil && !f.hasRestore.Load()
}

// SendRestored sends the file of a restore to a peer that wants it, and reports whether it has done so.
func (f *File) SendRestored(
	req *configsyncv1.FetchSnapshotRequest, send func(*configsyncv1.FetchSnapshotResponse) error,
) (bool, error) {
	if !req.GetWantsRestored() {
		return false, nil
	}
	data, _, err := f.ReadRestored()
	for piece := range slices.Chunk(data, pieceBytes) {
		if err := send(&configsyncv1.FetchSnapshotResponse{RestoredPiece: piece}); err != nil {
			return false, err
		}
	}
	return len(data) > 0, err
}

// OfferRestored keeps a peer's file of a restore in memory, if the node wants one.
func (f *File) OfferRestored(data []byte) {
	if len(data) > 0 && f.WantsRestored() {
		f.peerRestoreFile.Store(&data)
	}
}

// SaveRestored writes the offered file, if there is one. After a failure, it stays in memory for the next call.
func (f *File) SaveRestored() {
	offered := f.peerRestoreFile.Load()
	if offered != nil && durable.WriteFile(f.fsys, f.restoredPath(), *offered) == nil {
		f.hasRestore.Store(true)
		f.peerRestoreFile.Store(nil)
	}
}

// forgetRestore removes the file that a restore has left, once a leader's snapshot is saved. If the removal fails, the
// file does no harm beside that snapshot.
func (f *File) forgetRestore(kept *Snapshot) {
	if !kept.DerivesFromLeader() {
		return
	}
	f.peerRestoreFile.Store(nil)
	if f.hasRestore.Swap(false) {
		_ = f.fsys.Remove(f.restoredPath())
	}
}
