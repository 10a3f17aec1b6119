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

func (f *File) restoreFilePath() string {
	return filepath.Join(filepath.Dir(f.path), newfolder.ConsumersName)
}

// DerivesFromLeader reports whether a leader has taken the snapshot, or the one with which its acting master began.
func (s *Snapshot) DerivesFromLeader() bool { return s.Version > 0 }

// ReadRestoreFile returns the file that a restore has left for the first leader, unless a leader has taken it over.
func (f *File) ReadRestoreFile() (data []byte, found bool, err error) {
	if f.Latest().DerivesFromLeader() {
		return nil, false, nil
	} else if offered := f.peerRestoreFile.Load(); offered != nil {
		return *offered, true, nil
	} else if !f.hasRestoreFile.Load() {
		return nil, false, nil
	}
	data, err = durable.ReadFile(f.fsys, f.restoreFilePath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, err
	}
	return data, true, nil
}

// WantsRestoreFile reports whether the node would need a peer's file of a restore if it led now.
func (f *File) WantsRestoreFile() bool {
	return !f.Latest().DerivesFromLeader() && f.peerRestoreFile.Load() == nil && !f.hasRestoreFile.Load()
}

// SendRestoreFile sends the file of a restore to a peer that wants it, and reports whether it has done so.
func (f *File) SendRestoreFile(
	req *configsyncv1.FetchSnapshotRequest, send func(*configsyncv1.FetchSnapshotResponse) error,
) (bool, error) {
	if !req.GetWantsRestored() {
		return false, nil
	}
	data, _, err := f.ReadRestoreFile()
	for piece := range slices.Chunk(data, pieceBytes) {
		if err := send(&configsyncv1.FetchSnapshotResponse{RestoredPiece: piece}); err != nil {
			return false, err
		}
	}
	return len(data) > 0, err
}

// AcceptPeerRestoreFile keeps a peer's file of a restore in memory, if the node wants one.
func (f *File) AcceptPeerRestoreFile(data []byte) {
	if len(data) > 0 && f.WantsRestoreFile() {
		f.peerRestoreFile.Store(&data)
	}
}

// SaveRestoreFile writes the offered file, if there is one. After a failure, it stays in memory for the next call.
func (f *File) SaveRestoreFile() {
	offered := f.peerRestoreFile.Load()
	if offered != nil && durable.WriteFile(f.fsys, f.restoreFilePath(), *offered) == nil {
		f.hasRestoreFile.Store(true)
		f.peerRestoreFile.Store(nil)
	}
}

// removeRestoreFile removes the file that a restore has left, once a leader's snapshot is saved. If the removal fails,
// the file does no harm beside that snapshot.
func (f *File) removeRestoreFile(kept *Snapshot) {
	if !kept.DerivesFromLeader() {
		return
	}
	f.peerRestoreFile.Store(nil)
	if f.hasRestoreFile.Swap(false) {
		_ = f.fsys.Remove(f.restoreFilePath())
	}
}
