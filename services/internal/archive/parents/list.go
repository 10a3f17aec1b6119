package parents

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// File has the list in a restored folder.
const File = "tandem/archive.parents"

const version = 1

// ErrDamaged is a list that cannot be read.
var ErrDamaged = errdefs.New(errdefs.DataLoss, "ARCHIVE_PARENTS_DAMAGED",
	"the list of the archives from which this broker group was restored is damaged").
	WithRemedy("put the original back, or give the messages from before the restore up with `tandemctl archive unpin`")

// Parent is a log whose archive has older bytes of a restored group's log.
type Parent struct {
	// URL is the address at which a restore has found the archive. It is empty if that is not known.
	URL     string
	Log     remote.Log
	History epochs.History
	// Range is the bytes that count. It ends at the start of a file.
	archive.Range
	// Time is not before any store time in the range.
	Time int64
	// GivenUp are the ranges in which an operator has given up the missing objects.
	GivenUp []archive.Range
}

// Extend returns the parents of a group that is restored from p, whose own parents are given. p.To is the first offset
// of the restored log, and p.From is ignored.
func Extend(earlier []Parent, p Parent) []Parent {
	var all []Parent
	p.From = 0
	for _, e := range earlier {
		if e.To = min(e.To, p.To); e.From < e.To {
			all, p.From = append(all, e), e.To
		}
	}
	if p.From < p.To {
		all = append(all, p)
	}
	return all
}

type (
	listJSON struct {
		Version int          `json:"version"`
		Parents []parentJSON `json:"parents"`
	}
	parentJSON struct {
		URL     string      `json:"url"`
		Cluster string      `json:"cluster"`
		Broker  string      `json:"broker"`
		Log     id          `json:"log"`
		History []epochJSON `json:"history"`
		From    int64       `json:"from"`
		To      int64       `json:"to"`
		Time    int64       `json:"time"`
		GivenUp [][2]int64  `json:"givenUp,omitempty"`
	}
	epochJSON struct {
		Number int64 `json:"number"`
		ID     id    `json:"id"`
		Start  int64 `json:"start"`
	}
	// id is written as in the keys of objects.
	id uint64
)

func (i id) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%016x", uint64(i)), nil }

func (i *id) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 16, 64)
	*i = id(n)
	return err
}

// Encode returns the bytes of a list.
func Encode(all []Parent) []byte {
	list := listJSON{Version: version, Parents: []parentJSON{}}
	for _, p := range all {
		j := parentJSON{p.URL, p.Log.Cluster, p.Log.Broker, id(p.Log.ID), nil, p.From, p.To, p.Time, nil}
		for _, r := range p.GivenUp {
			j.GivenUp = append(j.GivenUp, [2]int64{r.From, r.To})
		}
		for _, e := range p.History {
			j.History = append(j.History, epochJSON{e.Epoch, id(e.ID), e.Start})
		}
		list.Parents = append(list.Parents, j)
	}
	data, _ := json.Marshal(list) // It has only texts and numbers.
	return append(data, '\n')
}

// Parse is the inverse of [Encode]. It returns [ErrDamaged].
func Parse(data []byte) ([]Parent, error) {
	var list listJSON
	if err := json.Unmarshal(data, &list); err != nil {
		return nil, ErrDamaged.Wrap(err)
	} else if list.Version != version {
		return nil, ErrDamaged.With("version", list.Version)
	}
	var all []Parent
	var end int64
	for i, j := range list.Parents {
		p := Parent{
			URL: j.URL, Log: remote.Log{Cluster: j.Cluster, Broker: j.Broker, ID: uint64(j.Log)},
			Range: archive.Range{From: j.From, To: j.To}, Time: j.Time,
		}
		sound := j.Log != 0 && len(j.History) > 0 && j.From == end && j.From < j.To
		for _, e := range j.History {
			next := epochs.Entry{Epoch: e.Number, Start: e.Start, ID: uint64(e.ID)}
			sound = sound && next.MayFollow(p.History.Last())
			p.History = append(p.History, next)
		}
		for _, r := range j.GivenUp {
			sound, p.GivenUp = sound && r[0] < r[1], append(p.GivenUp, archive.Range{From: r[0], To: r[1]})
		}
		if !sound {
			return nil, ErrDamaged.With("parent", i+1)
		}
		all, end = append(all, p), j.To
	}
	return all, nil
}

// names reports whether a log is among the parents.
func names(all []Parent, l remote.Log) bool {
	return slices.ContainsFunc(all, func(p Parent) bool { return p.Log.ID == l.ID })
}
