package dledger

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// saveMember saves a member whose last entry is of term 1, with its vote and its offsets, in the folder /id.
func saveMember(t *testing.T, fsys vfs.FS, id string, v vote, offsets string) {
	t.Helper()
	b := newBroker(1, smallFile).toDLedger().fill(40)
	b.committed, b.offsets = b.last.Index, offsets
	b.save(t, fsys, "/"+id)
	node := "/" + id + "/dledger-" + id
	if id != "n0" {
		testkit.Must(t, fsys.Rename("/"+id+"/dledger-n0", node))
	}
	testkit.Must(t, durable.WriteFile(fsys, node+"/currterm",
		fmt.Appendf(nil, "voteLeader=%s\ncurrTerm=%d\n", v.votedFor, v.term)))
}

func TestTheTablesAreThoseOfTheLeader(t *testing.T) {
	const read, deleted, further = `"T0@g":{0:2}`, `"T0@g":{0:2},"T1@g":{0:9}`, `"T0@g":{0:5}`
	for name, tc := range map[string]struct {
		votes   [3]vote
		offsets [3]string
	}{
		"followers keep deleted offsets":  {[3]vote{{1, "n1"}, {1, "n1"}, {1, "n1"}}, [3]string{deleted, read, deleted}},
		"followers have missed a reset":   {[3]vote{{1, "n1"}, {1, "n1"}, {1, ""}}, [3]string{further, read, further}},
		"a candidate has lost":            {[3]vote{{1, "n0"}, {1, "n1"}, {1, "n1"}}, [3]string{deleted, read, deleted}},
		"an election during the stop":     {[3]vote{{2, "n0"}, {1, "n1"}, {2, "n0"}}, [3]string{deleted, read, deleted}},
		"a later leader has served":       {[3]vote{{1, "n0"}, {2, "n1"}, {2, "n1"}}, [3]string{read, further, further}},
		"a restart without a new message": {[3]vote{{3, "n1"}, {3, "n1"}, {3, "n1"}}, [3]string{deleted, read, deleted}},
	} {
		for _, order := range [][]string{{"/n0", "/n1", "/n2"}, {"/n2", "/n1", "/n0"}, {"/n1", "/n2", "/n0"}} {
			fsys := memfs.New()
			for i, v := range tc.votes {
				saveMember(t, fsys, fmt.Sprint("n", i), v, tc.offsets[i])
			}
			if _, got, err := importFrom(t, fsys, order...); err != nil || !strings.HasSuffix(got, "leader; tables of /n1") {
				t.Errorf("%s, %v: %q, %v", name, order, got, err)
			}
		}
	}
}

func TestOffsetsOfAFollowerInATopicThatWasMadeAgainAreReported(t *testing.T) {
	for leader, reported := range map[string]bool{"n0": false, "n1": true} {
		fsys, b := memfs.New(), newBroker(1, smallFile).toDLedger()
		b.put("again", 10)
		delete(b.queues, "again")
		b.put("again", 10)
		b.offsets = `"again@g":{0:1}`
		b.save(t, fsys, "/old")
		testkit.Must(t, durable.WriteFile(fsys, "/old/dledger-n0/currterm", []byte("currTerm=1\nvoteLeader="+leader)))
		r, _, err := importFrom(t, fsys, "/old")
		if err != nil || strings.Contains(strings.Join(r.Warnings, "\n"), "group g may skip messages of again") != reported {
			t.Errorf("the leader is %s: %q, %v", leader, r.Warnings, err)
		}
	}
}

func TestOffsetsOfABrokerWithLightQueuesAreImported(t *testing.T) {
	fsys := memfs.New()
	saveMember(t, fsys, "n0", vote{1, "n0"}, `"T0@g":{0:1}`)
	testkit.Must(t, durable.WriteFile(fsys, "/n0/config/"+shape.LightOffsetsFile,
		[]byte(`{"offsetTable":{"T0@g":{0:4}}}`)))
	_, _, err := importFrom(t, fsys, "/n0")
	testkit.Must(t, err)
	got, err := shape.ConsumerOffsets(fsys, "/new")
	if _, stale := fsys.Stat("/new/config/consumerOffset.json"); err != nil || stale == nil || got["T0@g"][0] != 4 {
		t.Errorf("offsets %v, %v; the outdated file: %v", got, err, stale)
	}
}

func FuzzParseVote(f *testing.F) {
	f.Add([]byte("voteLeader=n2\ncurrTerm=1\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if v := parseVote(text); v.term < 0 || !strings.Contains(string(text), v.votedFor) {
			t.Errorf("%+v", v)
		}
	})
}
