package app

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// TestCheckSaysWhatTheNextStartDoes. A start that is refused changes nothing, not even a time.
func TestCheckSaysWhatTheNextStartDoes(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		folder, below string
		database      string // that is made in it
		check, start  string // reasons; empty: it is opened
	}{
		"of a broker":       {"offsets-of-5.5", "", "", "", ""},
		"with RocksDB":      {"rocksdb", "", "", "TABLES_IN_ROCKSDB", "TABLES_IN_ROCKSDB"},
		"in DLedger mode":   {"dledger-mode", "", "", "", ""},
		"tables in RocksDB": {"queue-numbers", "", "config/topics", "TABLES_IN_ROCKSDB", "TABLES_IN_ROCKSDB"},
		"tables, version 2": {"queue-numbers", "", "config/rdb", "TABLES_IN_ROCKSDB", "TABLES_IN_ROCKSDB"},
		"commitlog/":        {"queue-numbers", "commitlog", "", "NO_TABLES", "WRONG_FOLDER"},
		"around a store":    {"queue-numbers", "..", "", "NO_TABLES", "WRONG_FOLDER"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(testkit.Folder(t, tc.folder), tc.below)
			if tc.database != "" {
				for _, file := range []string{"CURRENT", "MANIFEST-000004"} {
					err := os.MkdirAll(filepath.Join(dir, tc.database), 0o755)
					if err == nil {
						err = os.WriteFile(filepath.Join(dir, tc.database, file), []byte("x"), 0o600)
					}
					testkit.Must(t, err)
				}
			}
			n := newNode(t, 0, asyncMaster)
			n.cfg.StorePathRootDir = dir
			before := testkit.Tree(t, dir)
			var out bytes.Buffer
			if err := runCheck(n.fs, dir, false, &out); errdefs.ReasonOf(err) != tc.check {
				t.Errorf("check: %v\n%s", err, &out)
			}
			if !maps.Equal(before, testkit.Tree(t, dir)) {
				t.Error("the check has changed the folder")
			}
			if tc.start == "" {
				n.start().halt()
				return
			}
			if err := n.tryStart(); errdefs.ReasonOf(err) != tc.start {
				t.Errorf("start: %v", err)
			}
			if !maps.Equal(before, testkit.Tree(t, dir)) {
				t.Error("the refused start has changed the folder")
			}
		})
	}
}

// Slaves of 5.4 and 5.5 read a field that they do not know only where it is plain JSON; a broker of 5.5 has written one that is not.
func TestOffsetsOfABrokerForItsSlaves(t *testing.T) {
	t.Parallel()
	n := newNode(t, 0, asyncMaster, func(c *Config) { c.Remoting.Listen = servicetest.FreeAddr(t) })
	n.cfg.StorePathRootDir = testkit.Folder(t, "offsets-of-5.5")
	n.start().awaitOpen()
	_, body, err := n.call(n.cfg.Remoting.Listen).Call(t.Context(), 43, nil, nil)
	_, pulls, _ := bytes.Cut(bytes.TrimSuffix(body, []byte("}")), []byte(`"pullOffsetTable":`))
	if err != nil || !json.Valid(pulls) || !bytes.Contains(pulls, []byte(`"TopicA@gone":{"0":10`)) {
		t.Errorf("%v: %s", err, body)
	}
}
