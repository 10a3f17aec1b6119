package entry_test

import (
	"reflect"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// example is that of FORMAT.md.
const example = `{"version":1,"generation":"0","members":[{"id":"n0","key":"0","address":"a:20911","voter":true},` +
	`{"id":"n3","key":"77","address":"d:20911","voter":false}]}`

func TestRecord(t *testing.T) {
	at := raft.Mark{Index: 5, Term: 2}
	want := &raft.Record{At: at, Members: []raft.Member{
		{ID: "n0", Address: "a:20911", Voter: true}, {ID: "n3", Key: 77, Address: "d:20911"},
	}}
	if got := entry.EncodeRecord(want); string(got) != example {
		t.Errorf("%s", got)
	}
	b := entry.New(entry.RecordChannel, []byte(example))
	entry.Stamp(b, at.Index, at.Term, 0, true)
	if got, err := entry.Split(nil, b); err != nil || got[0].Kind != raft.Members || !reflect.DeepEqual(got[0].Record, want) {
		t.Errorf("%+v, %v", got, err)
	}
	for _, bad := range []string{
		`{`, `{"version":2,"members":[{"id":"a","voter":true}]}`, `{"version":1,"members":[{"id":"a"}]}`,
		`{"version":1,"members":[{"id":"a","voter":true},{"id":"a","voter":true}]}`,
	} {
		if r, err := entry.DecodeRecord(at, []byte(bad)); errdefs.ReasonOf(err) != "ENTRY_CORRUPT" &&
			errdefs.ReasonOf(err) != "ENTRY_KIND" {
			t.Errorf("%s: %+v: %v", bad, r, err)
		}
	}
}

func FuzzDecodeRecord(f *testing.F) {
	f.Add([]byte(example))
	f.Fuzz(func(t *testing.T, body []byte) {
		at := raft.Mark{Index: 1}
		r, err := entry.DecodeRecord(at, body)
		if err != nil {
			return
		}
		if again, err := entry.DecodeRecord(at, entry.EncodeRecord(r)); err != nil || !reflect.DeepEqual(r, again) {
			t.Fatalf("%+v, then %+v, %v", r, again, err)
		}
	})
}
