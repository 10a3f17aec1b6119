package app

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func smallIndex(c *Config) { c.MaxHashSlotNum, c.MaxIndexNum = 50, 100 }

func (n *node) putKeyed(keys ...string) *storagev1.PutResult {
	n.t.Helper()
	return n.put([]byte("x"), func(r *storagev1.PutRequest) { r.Message.Keys = keys })
}

// finds fails the test unless a search, page by page, returns just these messages, which are given oldest first.
func (n *node) finds(key string, want ...*storagev1.PutResult) {
	n.t.Helper()
	for _, r := range want { // a message becomes readable a moment after its put is answered
		n.awaitEnd(r.GetOffset() + int64(r.GetSize()))
	}
	req := &storagev1.GetByKeyRequest{Topic: "TopicTest", Key: key, MaxMessages: 2}
	var got []int64
	for tries := 0; ; {
		resp, err := n.message().GetByKey(n.t.Context(), req)
		if errdefs.ReasonOf(grpcx.FromStatus(err)) == "INDEX_BEHIND" && tries < 10 {
			tries++
			continue
		}
		testkit.Must(n.t, err)
		for _, m := range resp.GetMessages() {
			got = slices.Insert(got, 0, m.GetOffset())
		}
		req.BeforeOffset = resp.GetNextBeforeOffset()
		if req.GetBeforeOffset() == 0 {
			break
		}
	}
	if !slices.EqualFunc(got, want, func(at int64, r *storagev1.PutResult) bool { return at == r.GetOffset() }) {
		n.t.Fatalf("node %d finds %.40s at %v, want %v", n.cfg.BrokerID, key, got, want)
	}
}

func (n *node) indexFiles() []string {
	names, _ := filepath.Glob(filepath.Join(n.cfg.StorePathRootDir, "index", "*")) // the pattern is valid
	return names
}

func TestKeysAreFoundOnMasterAndSlaveThroughATruncation(t *testing.T) {
	t.Parallel()
	nodes := group(t, asyncMaster, 1, smallIndex, func(c *Config) { c.MessageIndexEnable = indexOn })
	m, s := nodes[0].start(), nodes[1].start()
	m.awaitWritable().finds("Aa")
	var all []*storagev1.PutResult
	for range 5 {
		m.fill(30)
		all = append(all, m.putKeyed("Aa"))
		m.finds("Aa", all...)
	}
	long := strings.Repeat("k", 32000)
	other := m.putKeyed("BB", long) // BB has the hash of Aa
	s.awaitEnd(m.end64())
	s.finds("Aa", all...)
	s.finds(long, other)
	s.finds(other.GetMessageId(), other)

	s.halt()
	m.finds("lost", m.putKeyed("Aa", "lost"))
	m.halt()
	if _, err := s.start().admin().Promote(t.Context(), &storagev1.PromoteRequest{Force: true}); err != nil {
		t.Fatal(err)
	}
	kept := s.awaitWritable().putKeyed("Aa", "kept")
	s.fill(30)
	if _, err := m.start().admin().Demote(t.Context(), &storagev1.DemoteRequest{}); err != nil {
		t.Fatal(err)
	}
	m.awaitEnd(s.end64())
	m.finds("lost")
	m.finds("kept", kept)
	m.finds("Aa", append(all, kept)...)
}

func TestTheKeyIndexBeginsWithTheFirstSearchAndHealsItself(t *testing.T) {
	t.Parallel()
	n := alone(t, smallIndex).start().awaitWritable()
	first := n.putKeyed("k")
	n.fill(150)
	n.halt()
	if len(n.indexFiles()) > 0 {
		t.Errorf("index files without a search: %q", n.indexFiles())
	}
	n.start().awaitWritable().finds("k", first)
	if err := os.RemoveAll(filepath.Join(n.cfg.StorePathRootDir, "index")); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "a new index", func() bool { // For a moment, searches still read the removed file.
		n.finds("k", first)
		return len(n.indexFiles()) > 0
	})
	n.halt()
	if err := os.Truncate(n.indexFiles()[0], 1000); err != nil {
		t.Fatal(err)
	}
	if out, err := n.check(); err == nil || !strings.Contains(out, "remove this file") {
		t.Errorf("check: %v\n%s", err, out)
	}
	n.start().awaitWritable().await("an index without lag", func(s *storagev1.StatusResponse) bool {
		return len(s.GetIndexes()) == 2 && s.GetIndexes()[0].GetLagBytes() == 0
	})
	n.putKeyed("k")
	n.halt()
	if out, err := n.check(); err != nil || strings.Contains(out, "key index") {
		t.Errorf("check: %v\n%s", err, out)
	}
}

func TestSearchesThatAreRefused(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.MessageIndexEnable = indexOff }).start().awaitWritable()
	for req, want := range map[*storagev1.GetByKeyRequest]string{
		{Topic: "T", Key: "k"}: "KEY_INDEX_DISABLED",
		{Key: "k"}:             "topic",
		{Topic: "T"}:           "key",
		{Topic: "T", Key: strings.Repeat("k", 32768)}:            "key",
		{Topic: "T", Key: "k", FromTimestamp: -1}:                "from_timestamp",
		{Topic: "T", Key: "k", FromTimestamp: 2, ToTimestamp: 1}: "to_timestamp",
		{Topic: "T", Key: "k", BeforeOffset: -1}:                 "before_offset",
	} {
		_, err := n.message().GetByKey(t.Context(), req)
		if e := errdefs.As(grpcx.FromStatus(err)); e == nil || e.Field != want && e.Reason != want {
			t.Errorf("want %s: %v", want, err)
		}
	}
}

func TestIndexSettingsThatAreRefused(t *testing.T) {
	for key, change := range map[string]func(*Config){
		"messageIndexEnable": func(c *Config) { c.MessageIndexEnable = "maybe" },
		"maxHashSlotNum":     func(c *Config) { c.MaxHashSlotNum = -1 },
		"maxIndexNum":        func(c *Config) { c.MaxIndexNum = 1 },
	} {
		c := defaultConfig()
		change(c)
		if e := errdefs.As(c.Validate()); e == nil || e.Field != key {
			t.Errorf("%s: %v", key, e)
		}
	}
}
