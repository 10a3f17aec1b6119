package app

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// at has the node use a folder as it is.
func (n *node) at(dir string) *node {
	n.cfg.StorePathRootDir = dir
	n.change(asOnDisk)
	return n
}

// TestCheckSaysWhatTheNextStartDoes, on every store at hand. A start that is refused changes nothing, not even a time.
func TestCheckSaysWhatTheNextStartDoes(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	folder := func(name, below string) func(*testing.T) string {
		return func(t *testing.T) string { return filepath.Join(testkit.Folder(t, name), below) }
	}
	changed := func(name string, change func(dir string) error) func(*testing.T) string {
		return func(t *testing.T) string {
			dir := testkit.Folder(t, name)
			testkit.Must(t, change(dir))
			return dir
		}
	}
	golden := func(name, node string) func(*testing.T) string {
		return func(t *testing.T) string { return filepath.Join(testkit.Golden(t, name), node) }
	}
	for name, tc := range map[string]struct {
		dir    func(*testing.T) string
		check  string // reason; empty: SOUND
		reason string // of the start; empty: it opens the folder
	}{
		"batch queues":     {folder("batch-queues", ""), "", ""},
		"extended queues":  {folder("extended-queues", ""), "", ""},
		"light queues":     {folder("light-queues", ""), "", ""},
		"log elsewhere":    {folder("log-elsewhere", ""), "LOG_ELSEWHERE", "LOG_ELSEWHERE"},
		"offsets of 5.5":   {folder("offsets-of-5.5", ""), "", ""},
		"queue numbers":    {folder("queue-numbers", ""), "", ""},
		"queues behind":    {folder("queues-behind", ""), "", ""},
		"timers":           {folder("timers", ""), "", ""},
		"DLedger mode":     {folder("dledger-mode", ""), "DLEDGER_MODE", "DLEDGER_MODE"},
		"RocksDB":          {folder("rocksdb", ""), "QUEUES_IN_ROCKSDB", "QUEUES_IN_ROCKSDB"},
		"waiting":          {folder("waiting", ""), "", ""},
		"commitlog/":       {folder("waiting", "commitlog"), "NO_STORE", "WRONG_FOLDER"},
		"around a store":   {folder("waiting", ".."), "NO_STORE", "WRONG_FOLDER"},
		"4.9.7 master":     {golden("rocketmq-4.9.7", "master"), "", ""},
		"4.9.7 slave":      {golden("rocketmq-4.9.7", "slave"), "", ""},
		"5.3.3 master":     {golden("rocketmq-5.3.3", "master"), "", ""},
		"5.3.3 slave":      {golden("rocketmq-5.3.3", "slave"), "", ""},
		"5.3.3 killed":     {golden("rocketmq-5.3.3-crash", "master"), "", ""},
		"a DLedger node":   {golden("dledger-0.3.1.2", "dledger-n0"), "NO_STORE", "WRONG_FOLDER"},
		"around DLedger's": {golden("dledger-0.3.1.2", ""), "NO_STORE", "WRONG_FOLDER"},
		"log linked": {changed("log-elsewhere", func(dir string) error {
			return os.Symlink("../disk2-commitlog", filepath.Join(dir, "commitlog"))
		}), "", ""},
		"log linked, not mounted": {changed("log-elsewhere", func(dir string) error {
			return os.Symlink("/not/mounted", filepath.Join(dir, "commitlog"))
		}), "NO_FOLDER", "NO_FOLDER"},
		"DLedger's log linked": {changed("dledger-mode", func(dir string) error {
			return errors.Join(os.Rename(filepath.Join(dir, "dledger-n0"), dir+"-n0"), os.Symlink(dir+"-n0/data", filepath.Join(dir, "commitlog")))
		}), "DLEDGER_MODE", "DLEDGER_MODE"},
		"queues not mounted": {changed("queue-numbers", func(dir string) error {
			queues := filepath.Join(dir, "consumequeue")
			return errors.Join(os.RemoveAll(queues), os.Symlink("/not/mounted", queues))
		}), "NO_FOLDER", "NO_FOLDER"},
		"a queue is missing": {changed("queue-numbers", func(dir string) error {
			return os.RemoveAll(filepath.Join(dir, "consumequeue/TopicA/2"))
		}), "", ""},
		"a queue is wrong": {changed("queue-numbers", func(dir string) error {
			name := filepath.Join(dir, "consumequeue/TopicA/2", mappedfile.Name(0))
			b, err := os.ReadFile(name)
			for i := 25; err == nil && i < 60; i++ { // in the second and third unit
				b[i] ^= 1
			}
			return errors.Join(err, os.WriteFile(name, b, 0o600))
		}), "", ""},
		"a table is broken": {changed("queue-numbers", func(dir string) error {
			topics := filepath.Join(dir, "config/topics.json")
			return errors.Join(os.RemoveAll(topics+".bak"), os.WriteFile(topics, []byte("{"), 0o600))
		}), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := tc.dir(t)
			n := alone(t, func(c *Config) { c.BrokerClusterName = "TestCluster" }).at(dir)
			before := testkit.Tree(t, dir)
			out, err := n.check()
			if errdefs.ReasonOf(err) != tc.check {
				t.Errorf("check: %v\n%s", err, out)
			}
			if !maps.Equal(before, testkit.Tree(t, dir)) {
				t.Error("the check has changed the folder")
			}
			if tc.reason == "" {
				n.start().halt()
				if out, err := n.check(); err != nil {
					t.Errorf("check after a start: %v\n%s", err, out)
				}
				return
			}
			if err := n.tryStart(); errdefs.ReasonOf(err) != tc.reason {
				t.Fatalf("start: %v", err)
			}
			if !maps.Equal(before, testkit.Tree(t, dir)) {
				t.Error("the refused start has changed the folder")
			}
		})
	}
}

// TestAdoptLetsAFormPass where the refusal says so, and nowhere else.
func TestAdoptLetsAFormPass(t *testing.T) {
	t.Parallel()
	n := alone(t).at(testkit.Folder(t, "rocksdb"))
	if err := n.tryStart(); !strings.Contains(fmt.Sprint(err), "storage adopt") {
		t.Fatalf("start: %v", err)
	}
	var out bytes.Buffer
	if err := runAdopt(n.fs, n.cfg, nil, &out); err != nil || !strings.Contains(out.String(), "QUEUES_IN_ROCKSDB") {
		t.Fatalf("adopt: %v, %s", err, &out)
	}
	n.start().awaitWritable().halt()
	if !strings.Contains(n.log.String(), "QUEUES_IN_ROCKSDB") {
		t.Errorf("the start does not warn:\n%s", n.log.String())
	}

	n = alone(t).at(filepath.Join(testkit.Golden(t, "rocketmq-5.3.3"), "master")) // the end of the log is lost
	for _, file := range []int64{2 * 256 << 10, 3 * 256 << 10} {
		remove(t, n, filepath.Join("commitlog", mappedfile.Name(file)))
	}
	if err := runAdopt(n.fs, n.cfg, nil, &out); err != nil || !strings.Contains(out.String(), "LOG_INCOMPLETE") {
		t.Fatalf("adopt: %v, %s", err, &out)
	}
	for range 2 {
		if out, err := n.check(); err != nil {
			t.Errorf("check: %v\n%s", err, out)
		}
		n.start().awaitWritable().halt()
	}

	n = alone(t).at(testkit.Folder(t, "log-elsewhere"))
	before := testkit.Tree(t, filepath.Join(n.cfg.StorePathRootDir, "consumequeue"))
	if err := runAdopt(n.fs, n.cfg, nil, &out); !errors.Is(err, shape.ErrLogElsewhere) {
		t.Errorf("adopt without a log: %v", err)
	}
	if err := n.tryStart(); !errors.Is(err, shape.ErrLogElsewhere) {
		t.Errorf("start without a log: %v", err)
	}
	if !maps.Equal(before, testkit.Tree(t, filepath.Join(n.cfg.StorePathRootDir, "consumequeue"))) {
		t.Error("the queues were changed")
	}
}

// TestPutsGoToTheQueuesOfTheBroker: a storage without a config sync service keeps to the numbers in config/topics.json.
func TestPutsGoToTheQueuesOfTheBroker(t *testing.T) {
	t.Parallel()
	n := alone(t).at(testkit.Folder(t, "queue-numbers")).start().awaitWritable()
	topics := map[string]int{"TopicA": 4, "TopicNew": n.cfg.DefaultTopicQueueNums}
	for topic, want := range topics {
		queues := map[int32]bool{}
		for range 40 {
			queues[n.put([]byte("x"), func(r *storagev1.PutRequest) { r.Message.Topic, r.Message.QueueId = topic, nil }).GetQueueId()] = true
		}
		if len(queues) != want {
			t.Errorf("puts to %s went to %d queues, want %d", topic, len(queues), want)
		}
	}
	n.halt()
	if out, err := n.check(); err != nil || !strings.Contains(out, "TopicNew (8)") || strings.Contains(out, "TopicA") {
		t.Errorf("check: %v\n%s", err, out)
	}
}
