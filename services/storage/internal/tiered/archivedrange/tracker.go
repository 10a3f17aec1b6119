package archivedrange

import (
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/protofile"
)

// CommitLog is the node's local log.
type CommitLog interface {
	First() int64
	History() epochs.History
	// EpochID returns the id of the history's last epoch. It costs less than History.
	EpochID() uint64
}

// Tracker owns a node's archived range. All methods may be called concurrently. Only Run and Save wait for the disk.
type Tracker struct {
	opts Options

	saveLock syncx.Lock // guards file
	file     protofile.File[*storagev1.ArchivedPast]

	updateMu sync.Mutex
	current  atomic.Pointer[stateSnapshot]
}

// stateSnapshot is one state of the archived range. Its channel is closed when the next version replaces it.
type stateSnapshot struct {
	state             *storagev1.ArchivedPast // is nil if nothing is known of an archive
	hasParentArchives bool
	replaced          chan struct{}
	// verifiedEpochID is the id of the last epoch of a history that the state is known to describe, or 0.
	verifiedEpochID atomic.Uint64
}

func newSnapshot(state *storagev1.ArchivedPast) *stateSnapshot {
	list, _ := parents.Parse([]byte(state.GetParents())) // The empty text is no list.
	return &stateSnapshot{state: state, hasParentArchives: len(list) > 0, replaced: make(chan struct{})}
}

// Changed returns a channel that is closed at the next change of the state.
func (k *Tracker) Changed() <-chan struct{} { return k.current.Load().replaced }

// Current returns the archived range of the node's log, or nil. The caller must not change it.
func (k *Tracker) Current() *storagev1.ArchivedPast {
	if state := k.current.Load().state; state != nil && describesLog(state, k.opts.CommitLog.History()) {
		return state
	}
	return nil
}

// describesLog reports whether a state belongs to the log with an epoch history. It also accepts the state of a
// restored log that had no id yet.
func describesLog(state *storagev1.ArchivedPast, h epochs.History) bool {
	return state != nil && (state.GetLogId() == 0 || len(h) > 0 && h[0].ID == state.GetLogId())
}

// Adopt takes over the state of the node's upstream.
func (k *Tracker) Adopt(state *storagev1.ArchivedPast) {
	k.updateMu.Lock()
	defer k.updateMu.Unlock()
	k.replaceState(state)
}

func (k *Tracker) replaceState(state *storagev1.ArchivedPast) {
	if !proto.Equal(state, k.current.Load().state) {
		close(k.current.Swap(newSnapshot(state)).replaced)
	}
}

// update lets edit change a copy of the state, or a new state. It does nothing while the log has no epoch.
func (k *Tracker) update(edit func(state *storagev1.ArchivedPast, h epochs.History)) {
	k.updateMu.Lock()
	defer k.updateMu.Unlock()
	h := k.opts.CommitLog.History()
	if len(h) == 0 {
		return
	}
	state := &storagev1.ArchivedPast{LogId: h[0].ID}
	if old := k.current.Load().state; describesLog(old, h) {
		proto.Merge(state, old)
	}
	edit(state, h)
	k.replaceState(state)
}

// Archived returns the range of the node's log that its own archive has had.
func (k *Tracker) Archived() archive.Range {
	return untruncatedRange(k.Current(), k.opts.CommitLog.History())
}

// untruncatedRange leaves out the bytes that a later master has truncated.
func untruncatedRange(state *storagev1.ArchivedPast, h epochs.History) archive.Range {
	to := state.GetToOffset()
	for _, e := range h {
		if e.Epoch > state.GetEpoch() {
			to = min(to, e.Start)
		}
	}
	return archive.Range{From: min(state.GetFromOffset(), to), To: to}
}

// Extend records that the master of an epoch has seen a range of its log in the node's archive.
func (k *Tracker) Extend(epoch epochs.Key, seen archive.Range) {
	k.update(func(state *storagev1.ArchivedPast, h epochs.History) {
		had := untruncatedRange(state, h)
		if h.Last().Key() != epoch || seen.To < had.To {
			return
		}
		if had.From < had.To {
			seen.From = min(seen.From, had.From)
		}
		state.Url, state.Epoch, state.FromOffset, state.ToOffset = k.opts.URL, epoch.Number, seen.From, seen.To
	})
}

// AssumeArchived records that an archive has had the log up to an offset. It is for a folder without a readable File.
func (k *Tracker) AssumeArchived(url string, to int64) {
	k.update(func(state *storagev1.ArchivedPast, h epochs.History) {
		state.Url, state.Epoch, state.ToOffset = url, h.Last().Epoch, to
	})
}

// ForgetArchive records that the log has no archive any more. Followers learn that too.
func (k *Tracker) ForgetArchive() {
	k.update(func(state *storagev1.ArchivedPast, _ epochs.History) {
		state.Url, state.FromOffset, state.ToOffset = "", 0, 0
		state.Parents = string(parents.Encode(nil))
	})
}

// ParentArchives implements parents.Memory.
func (k *Tracker) ParentArchives() []byte { return []byte(k.Current().GetParents()) }

// SetParentArchives implements parents.Memory.
func (k *Tracker) SetParentArchives(logID uint64, list []byte) {
	k.update(func(state *storagev1.ArchivedPast, _ epochs.History) {
		if state.GetLogId() != logID {
			return
		}
		state.Parents = string(list)
		if state.GetUrl() == "" {
			state.Url = k.opts.URL
		}
	})
}

// RangeBeforeLocalLog returns the range before the local log in which an archive may have messages, and whether there
// is one. It goes beyond the recorded end, because a follower may remove a file before its master has archived it.
func (k *Tracker) RangeBeforeLocalLog() (archive.Range, bool) {
	v := k.current.Load()
	if v.state.GetUrl() == "" {
		return archive.Range{}, false
	}
	r := archive.Range{From: v.state.GetFromOffset(), To: k.opts.CommitLog.First()}
	if v.hasParentArchives {
		r.From = 0
	}
	return r, r.From < r.To && v.describesLog(k.opts.CommitLog)
}

// describesLog reports whether the state describes a log. Every read asks, so the answer is cached for each epoch.
func (v *stateSnapshot) describesLog(log CommitLog) bool {
	if id := v.verifiedEpochID.Load(); id != 0 && id == log.EpochID() {
		return true
	}
	h := log.History()
	if !describesLog(v.state, h) {
		return false
	}
	v.verifiedEpochID.Store(h.Last().ID)
	return true
}
