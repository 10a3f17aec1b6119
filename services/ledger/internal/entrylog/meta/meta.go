package meta

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Names below the folder of a node.
const (
	Dir        = "tandem"
	hardFile   = Dir + "/hard"
	groupFile  = Dir + "/group"
	startsFile = Dir + "/starts"
	LogFile    = Dir + "/log"
)

type hardJSON struct {
	Term  raft.Term   `json:"term"`
	Vote  raft.NodeID `json:"vote"`
	Voter bool        `json:"voter"`

	Founding bool     `json:"founding,omitempty"`
	Key      raft.Key `json:"key,string,omitempty"`
	Group    uint64   `json:"group,string,omitempty"` // the id, once it is settled

	OldCopy   bool       `json:"old_copy,omitempty"`
	BestIndex raft.Index `json:"best_index,omitempty"`
	BestTerm  raft.Term  `json:"best_term,omitempty"`
}

// startsJSON has the count of starts. An older release would drop it from tandem/hard, and the folder would then look
// like an old copy of itself.
type startsJSON struct {
	Starts uint64 `json:"starts"`
}

// groupJSON has the id of the group, settled or not. An older release leaves this file alone and drops the id from
// tandem/hard, so a folder that it has used still fits its group, whether that has kept the id or not.
type groupJSON struct {
	ID uint64 `json:"id,string"`
}

// Remedy is what to do about a damaged folder. It may still be the best copy.
const Remedy = "keep the folder. If the other members have a leader, start the node empty, and it copies their log; " +
	"if not, see `ledger recover -h`"

// Point is a place between two entries: entry Index of Term ends before offset Pos.
type Point struct {
	Index raft.Index `json:"index"`
	Term  raft.Term  `json:"term"`
	Pos   int64      `json:"pos"` // -1: wherever the next entry begins
}

// Mark names the entry before the point.
func (p Point) Mark() raft.Mark { return raft.Mark{Index: p.Index, Term: p.Term} }

// Truncation is one that was begun. It removes everything after Point, and with Reset everything before it too.
type Truncation struct {
	Point
	Reset bool `json:"reset,omitempty"`
	// Records replace all others, with Reset.
	Records []Record `json:"records,omitempty"`
}

// Session is who has the log open for writing.
type Session struct {
	BootID string `json:"boot_id"`
	Async  bool   `json:"async"` // it acknowledges what is not durable
}

// Log is what is known of a log without reading it.
type Log struct {
	Base       Point       `json:"base"` // the log begins after it
	Mark       Point       `json:"mark"` // durable up to here, index included
	Committed  raft.Index  `json:"committed"`
	Floor      raft.Index  `json:"floor,omitempty"` // the entries before it are to be purged
	Truncation *Truncation `json:"cut,omitempty"`
	Open       *Session    `json:"open,omitempty"`  // nil after a clean end
	Owner      *Owner      `json:"owner,omitempty"` // nil: not known
	// Generation is kept here, not with the promises: it must not be lost while there are entries.
	Generation Generation `json:"generation,omitzero"`
	// Changed: the node was added to its group, or has held a record. Owner.Members are only those that it began with.
	Changed bool `json:"changed,omitempty"`
	// Records are the one in force at Base and those after it. Each is saved before its entry is written, so one whose
	// entry the log does not have is void.
	Records []Record `json:"records,omitempty"`
	// Learned are the addresses of the members that the group began with, where a leader has named others than the
	// configuration. Owner.Members are their ids.
	Learned map[raft.NodeID]string `json:"learned,omitempty"`
	// Progress is how far the other members are known to have come.
	Progress []Progress `json:"progress,omitempty"`
}

// Progress is raft.MemberProgress as it is saved.
type Progress struct {
	ID     raft.NodeID `json:"id"`
	Key    raft.Key    `json:"key,string,omitempty"`
	Starts uint64      `json:"starts"`
	Term   raft.Term   `json:"term"`
	Length raft.Index  `json:"length"`
}

// Record is a copy of an entry that lists the members.
type Record struct {
	Index raft.Index      `json:"index"`
	Term  raft.Term       `json:"term"`
	Body  json.RawMessage `json:"body"`
}

// suffix follows the owner's group in the file, so that releases which would misread the folder refuse it.
func (l *Log) suffix() string { return raft.Suffix(raft.Generation(l.Generation), l.Changed) }

// Generation is raft.Generation as it is saved.
type Generation struct {
	Number uint64     `json:"number"`
	ID     uint64     `json:"id,string"`
	Parent uint64     `json:"parent,string"`
	Shared raft.Index `json:"shared"`
}

// Fresh is the log of a new folder.
func Fresh() Log {
	none := Point{Index: raft.NoIndex, Term: raft.NoTerm}
	return Log{Base: none, Mark: none, Committed: raft.NoIndex}
}

// ReadHard returns what the node has promised; ok is false when there is no such file. One that is broken is
// durable.ErrCorrupt, whatever its backup says.
func ReadHard(fsys vfs.FS, root string) (h raft.HardState, ok bool, err error) {
	var j hardJSON
	ok, err = read(fsys, root, hardFile, &j)
	if err == nil && ok && (j.Term < 0 || j.Vote != "" && !j.Voter || j.Founding && j.Vote == "") {
		err = broken(hardFile).With("term", j.Term)
	}
	var g groupJSON
	if err == nil {
		_, err = read(fsys, root, groupFile, &g)
	}
	var s startsJSON
	if err == nil {
		_, err = read(fsys, root, startsFile, &s)
	}
	h = raft.HardState{Term: j.Term, Vote: j.Vote, Voter: j.Voter, Founding: j.Founding, Key: j.Key}
	h.Group = raft.Identity{ID: cmp.Or(j.Group, g.ID), Settled: j.Group != 0}
	h.Starts, h.OldCopy, h.BestLog = s.Starts, j.OldCopy, raft.Mark{Index: j.BestIndex, Term: j.BestTerm}
	return h, ok, err
}

// WriteHard replaces what the node has promised, but for its generation, its starts and an id that is not settled; it
// is durable on return.
func WriteHard(fsys vfs.FS, root string, h raft.HardState) error {
	j := hardJSON{Term: h.Term, Vote: h.Vote, Voter: h.Voter, Founding: h.Founding, Key: h.Key}
	j.OldCopy, j.BestIndex, j.BestTerm = h.OldCopy, h.BestLog.Index, h.BestLog.Term
	if h.Group.Settled {
		j.Group = h.Group.ID
	}
	return write(fsys, root, hardFile, j)
}

// WriteGroup replaces the id of the group; it is durable on return.
func WriteGroup(fsys vfs.FS, root string, id uint64) error {
	return write(fsys, root, groupFile, groupJSON{id})
}

// WriteStarts replaces the count of starts; it is durable on return.
func WriteStarts(fsys vfs.FS, root string, starts uint64) error {
	return write(fsys, root, startsFile, startsJSON{starts})
}

// ReadLog returns what is known of the log; ok is false when there is no such file.
func ReadLog(fsys vfs.FS, root string) (l Log, ok bool, err error) {
	ok, err = read(fsys, root, LogFile, &l)
	if err == nil && ok && (l.Base.Index < raft.NoIndex || l.Mark.Index < l.Base.Index || l.Base.Pos < -1 || l.Mark.Pos < l.Base.Pos) {
		err = broken(LogFile).With("base", l.Base.Index).With("mark", l.Mark.Index)
	}
	if l.Owner != nil {
		l.Owner.Group = strings.TrimSuffix(l.Owner.Group, l.suffix())
	}
	return l, ok, err
}

// WriteLog replaces what is known of the log; it is durable on return.
func WriteLog(fsys vfs.FS, root string, l Log) error {
	if l.Owner != nil {
		owner := *l.Owner
		owner.Group += l.suffix()
		l.Owner = &owner
	}
	return write(fsys, root, LogFile, l)
}

// Distrust notes, if the disk still can, that entries which were acknowledged before they were durable may be gone, as if the machine
// had gone down.
func Distrust(fsys vfs.FS, root string, l Log) {
	l.Open = &Session{Async: true}
	_ = WriteLog(fsys, root, l) // the log has failed already
}

func read(fsys vfs.FS, root, name string, into any) (bool, error) {
	path := filepath.Join(root, filepath.FromSlash(name))
	data, source, err := durable.ReadChecked(fsys, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case errors.Is(err, durable.ErrCorrupt): // an older copy of a promise is worse than none: the remedy is the one here
		return false, broken(name).Wrap(err)
	case err != nil:
		return false, fmt.Errorf("read %s: %w", name, err)
	case source != durable.Main:
		return false, broken(name)
	}
	if err := json.Unmarshal(data, into); err != nil {
		return false, broken(name).Wrap(err)
	}
	return true, nil
}

func write(fsys vfs.FS, root, name string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode %s: %w", name, err)
	}
	path := filepath.Join(root, filepath.FromSlash(name))
	if err := reserveOf(fsys, root, name).WriteChecked(path, data); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}
