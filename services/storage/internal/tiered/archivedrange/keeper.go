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

// Log is the node's local log.
type Log interface {
	First() int64
	History() epochs.History
	// EpochID returns the id of the history's last epoch. It costs less than History.
	EpochID() uint64
}

// Keeper owns a node's note. All methods may be called concurrently, and only Run and Save wait for the disk.
type Keeper struct {
	o Options

	saving syncx.Lock // guards file
	file   protofile.File[*storagev1.ArchivedPast]

	changing sync.Mutex
	current  atomic.Pointer[version]
}

// version is one state of the note. Its channel is closed when the next one replaces it.
type version struct {
	note       *storagev1.ArchivedPast // nil: there is none
	hasParents bool
	replaced   chan struct{}
	// fits is the id of the last epoch of a history that the note is known to describe, or 0.
	fits atomic.Uint64
}

func newVersion(note *storagev1.ArchivedPast) *version {
	list, _ := parents.Parse([]byte(note.GetParents())) // The empty text is no list.
	return &version{note: note, hasParents: len(list) > 0, replaced: make(chan struct{})}
}

// Changed returns a channel that is closed at the next change of the note.
func (k *Keeper) Changed() <-chan struct{} { return k.current.Load().replaced }

// Note returns the note of the node's log, or nil. The caller must not change it.
func (k *Keeper) Note() *storagev1.ArchivedPast {
	if note := k.current.Load().note; note != nil && describes(note, k.o.Log.History()) {
		return note
	}
	return nil
}

// describes also accepts the note of a restored log that had no id yet. The next change gives the note that id.
func describes(note *storagev1.ArchivedPast, h epochs.History) bool {
	return note != nil && (note.GetLogId() == 0 || len(h) > 0 && h[0].ID == note.GetLogId())
}

// Learn takes over the note of the node's upstream.
func (k *Keeper) Learn(note *storagev1.ArchivedPast) {
	k.changing.Lock()
	defer k.changing.Unlock()
	k.replace(note)
}

func (k *Keeper) replace(note *storagev1.ArchivedPast) {
	if !proto.Equal(note, k.current.Load().note) {
		close(k.current.Swap(newVersion(note)).replaced)
	}
}

// change lets edit change a copy of the note, or a new note. A log without an epoch gets none.
func (k *Keeper) change(edit func(note *storagev1.ArchivedPast, h epochs.History)) {
	k.changing.Lock()
	defer k.changing.Unlock()
	h := k.o.Log.History()
	if len(h) == 0 {
		return
	}
	note := &storagev1.ArchivedPast{LogId: h[0].ID}
	if old := k.current.Load().note; describes(old, h) {
		proto.Merge(note, old)
	}
	edit(note, h)
	k.replace(note)
}

// Archived returns the range of the node's log that its own archive has had.
func (k *Keeper) Archived() archive.Range { return rangeWithin(k.Note(), k.o.Log.History()) }

// rangeWithin leaves out the bytes that a later master has truncated.
func rangeWithin(note *storagev1.ArchivedPast, h epochs.History) archive.Range {
	to := note.GetToOffset()
	for _, e := range h {
		if e.Epoch > note.GetEpoch() {
			to = min(to, e.Start)
		}
	}
	return archive.Range{From: min(note.GetFromOffset(), to), To: to}
}

// Extend notes that the master of an epoch has seen a range of its log in the node's archive.
func (k *Keeper) Extend(epoch epochs.Key, seen archive.Range) {
	k.change(func(note *storagev1.ArchivedPast, h epochs.History) {
		had := rangeWithin(note, h)
		if h.Last().Key() != epoch || seen.To < had.To {
			return
		}
		if had.From < had.To {
			seen.From = min(seen.From, had.From)
		}
		note.Url, note.Epoch, note.FromOffset, note.ToOffset = k.o.URL, epoch.Number, seen.From, seen.To
	})
}

// Assume notes that an archive has had the log up to an offset. It is for a folder that has no readable note.
func (k *Keeper) Assume(url string, to int64) {
	k.change(func(note *storagev1.ArchivedPast, h epochs.History) {
		note.Url, note.Epoch, note.ToOffset = url, h.Last().Epoch, to
	})
}

// GiveUp notes that the log has no archive any more. Followers learn that too.
func (k *Keeper) GiveUp() {
	k.change(func(note *storagev1.ArchivedPast, _ epochs.History) {
		note.Url, note.FromOffset, note.ToOffset = "", 0, 0
		note.Parents = string(parents.Encode(nil))
	})
}

// Parents implements parents.Memory.
func (k *Keeper) Parents() []byte { return []byte(k.Note().GetParents()) }

// SetParents implements parents.Memory.
func (k *Keeper) SetParents(logID uint64, list []byte) {
	k.change(func(note *storagev1.ArchivedPast, _ epochs.History) {
		if note.GetLogId() != logID {
			return
		}
		note.Parents = string(list)
		if note.GetUrl() == "" {
			note.Url = k.o.URL
		}
	})
}

// Older returns the range before the local log in which an archive may have messages, and whether there is one. It
// goes beyond the note's end, because a follower may remove a file before its master has archived it.
func (k *Keeper) Older() (archive.Range, bool) {
	v := k.current.Load()
	if v.note.GetUrl() == "" {
		return archive.Range{}, false
	}
	r := archive.Range{From: v.note.GetFromOffset(), To: k.o.Log.First()}
	if v.hasParents {
		r.From = 0
	}
	return r, r.From < r.To && v.isOf(k.o.Log)
}

// isOf reports whether the note describes a log. Every read asks that, so the history is copied once in each epoch.
func (v *version) isOf(log Log) bool {
	if id := v.fits.Load(); id != 0 && id == log.EpochID() {
		return true
	}
	h := log.History()
	if !describes(v.note, h) {
		return false
	}
	v.fits.Store(h.Last().ID)
	return true
}
