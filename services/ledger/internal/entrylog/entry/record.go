package entry

import (
	"encoding/json"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// RecordChannel marks an entry whose body lists the members of the group.
const RecordChannel int32 = 0x54444D03

const (
	recordVersion = 1
	maxMembers    = 15
)

type recordJSON struct {
	Version    int          `json:"version"`
	Generation uint64       `json:"generation,string"`
	Members    []memberJSON `json:"members"`
}

type memberJSON struct {
	ID      raft.NodeID `json:"id"`
	Key     raft.Key    `json:"key,string"`
	Address string      `json:"address"`
	Voter   bool        `json:"voter"`
}

// EncodeRecord returns the body of a record's entry.
func EncodeRecord(r *raft.Record) []byte {
	j := recordJSON{Version: recordVersion, Generation: r.Generation}
	for _, m := range r.Members {
		j.Members = append(j.Members, memberJSON(m))
	}
	body, _ := json.Marshal(j) // strings and numbers cannot fail
	return body
}

// DecodeRecord reads the body of the record's entry at. The error is ErrCorrupt, or ErrUnsupported for a later version.
func DecodeRecord(at raft.Mark, body []byte) (*raft.Record, error) {
	var j recordJSON
	if err := json.Unmarshal(body, &j); err != nil {
		return nil, ErrCorrupt.With("field", "members").With("index", at.Index).Wrap(err)
	}
	if j.Version != recordVersion {
		return nil, ErrUnsupported.With("version", j.Version).With("index", at.Index).WithRemedy("upgrade this node")
	}
	r := &raft.Record{At: at, Generation: j.Generation}
	for i, m := range j.Members {
		if m.ID == "" || i > 0 && m.ID <= j.Members[i-1].ID {
			return nil, ErrCorrupt.With("field", "members.id").With("index", at.Index).With("id", m.ID)
		}
		r.Members = append(r.Members, raft.Member(m))
	}
	if at.Index < 1 || at.Term < 0 || len(r.Members) > maxMembers || r.Voters() == 0 {
		return nil, ErrCorrupt.With("field", "members").With("index", at.Index).With("voters", r.Voters())
	}
	return r, nil
}
