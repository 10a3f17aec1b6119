package app

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// tablesOf returns the files of a broker that has this version in all tables, one topic, and one offset.
func tablesOf(state, counter int64, topic string, offset int64) map[string]string {
	version := fmt.Sprintf(`{"dataVersion":{"counter":%d,"stateVersion":%d,"timestamp":5},`, counter, state)
	return map[string]string{
		"topics.json":            version + fmt.Sprintf(`"topicConfigTable":{%q:{}}}`, topic),
		"subscriptionGroup.json": version + `"subscriptionGroupTable":{"g":{}}}`,
		"consumerOffset.json":    version + fmt.Sprintf(`"offsetTable":{"t@g":{0:%d}}}`, offset),
		"delayOffset.json":       version + `"offsetTable":{}}`,
	}
}

// inControllerMode adds the files that a broker in controller mode has written last so long ago.
func (n *node) inControllerMode(ago time.Duration) *node {
	n.t.Helper()
	n.inherits(map[string]string{"../epochFileCheckpoint": "", "consumerFilter.json": "{}"})
	n.age("consumerFilter.json", ago)
	return n
}

func (n *node) age(file string, ago time.Duration) {
	n.t.Helper()
	at := time.Now().Add(-ago)
	if err := os.Chtimes(filepath.Join(n.cfg.StorePathRootDir, configDir, file), at, at); err != nil {
		n.t.Fatal(err)
	}
}

// outlived waits until the node leads or has given that up, and reports the latter.
func (n *node) outlived() bool {
	n.t.Helper()
	return !n.await("a decision", func(st *configsyncv1.StatusResponse) bool {
		return st.GetOpen() || st.GetReason() == "OUTLIVED"
	}).GetOpen()
}

// leadsWith fails the test unless the first node leads, and all nodes get its one topic.
func leadsWith(t *testing.T, topic string, nodes ...*node) {
	t.Helper()
	if nodes[0].outlived() {
		t.Fatal("the node does not lead")
	}
	if got := nodes[0].names(); !slices.Equal(got, []string{topic}) {
		t.Fatalf("the topics are %v, want %s", got, topic)
	}
	same(t, nodes...)
}

func waitsForAllPeers(c *Config) { c.StartWait = patience }

func TestAGroupLeadsOnTheFoldersOfControllerMode(t *testing.T) {
	t.Parallel()
	nodes, storages := withStorages(t, 3, waitsForAllPeers, func(c *Config) { c.EnableLmq = true })
	// The first node is stopped once before its storage becomes master.
	nodes[0].inherits(tablesOf(3, 9, "t", 10)).start().halt()
	nodes[1].inherits(tablesOf(3, 20, "deleted", 50)).inControllerMode(0).start()
	nodes[2].start()
	promote(storages, 0, 1)
	nodes[0].start()
	leadsWith(t, "t", nodes...)
	nodes[0].halt()
	nodes[0].start()
	leadsWith(t, "t", nodes...)
	if got := nodes[1].offset("t", "g"); got != 10 {
		t.Errorf("the offset is %d", got)
	}
}

func TestAFolderComesBackFromControllerMode(t *testing.T) {
	t.Parallel()
	nodes := group(t, 1, waitsForAllPeers, func(c *Config) { c.Epoch = 2 })
	nodes[1].start()
	nodes[0].start().awaitOpen().create("old")
	same(t, nodes...)
	nodes[0].halt()
	nodes[0].inherits(tablesOf(7, 9, "t", 10)).start()
	leadsWith(t, "t", nodes...)
}

func TestATableWithoutItsJournalWinsAgainstAStalePeer(t *testing.T) {
	for _, epoch := range []int64{4, 5, 6} {
		t.Run(fmt.Sprint("epoch ", epoch), func(t *testing.T) {
			t.Parallel()
			nodes := group(t, 1, waitsForAllPeers, func(c *Config) { c.Epoch = epoch })
			slices.Reverse(nodes) // the node with the id 1, which once ran in controller mode, is the master
			nodes[0].cfg.BrokerRole, nodes[1].cfg.BrokerRole = asyncMaster, slave
			nodes[1].inherits(tablesOf(4, 8, "stale", 5)).start()
			nodes[0].inherits(tablesOf(5, 9, "t", 10)).inControllerMode(time.Hour).start()
			leadsWith(t, "t", nodes...)
		})
	}
}

func TestAHigherEpochInTheTablesStillCounts(t *testing.T) {
	t.Run("the journal has it", func(t *testing.T) {
		t.Parallel()
		n := newNode(t, 0, asyncMaster, func(c *Config) { c.Epoch = 3 })
		n.start().awaitOpen().halt()
		n.cfg.Epoch = 2
		if !n.inherits(tablesOf(3, 9, "t", 10)).start().outlived() {
			t.Error("the node leads")
		}
	})
	t.Run("there is no storage, and a peer is silent", func(t *testing.T) {
		t.Parallel()
		n := group(t, 1, func(c *Config) { c.StartWait /= 100 })[0]
		if !n.inherits(tablesOf(3, 9, "t", 10)).start().outlived() {
			t.Error("the node leads")
		}
	})
}

func TestOfTwoRocketMQSlavesTheLaterTablesCount(t *testing.T) {
	for _, topics := range [][2]string{{"a", "b"}, {"b", "a"}} { // either may have the greater hash
		t.Run(topics[0], func(t *testing.T) {
			t.Parallel()
			nodes := group(t, 2, waitsForAllPeers)
			nodes[1].inherits(tablesOf(0, 9, topics[0], 10)).start()
			nodes[2].inherits(tablesOf(0, 8, topics[1], 5)).start()
			nodes[0].start()
			leadsWith(t, topics[0], nodes...)
			nodes[0].awaitOffset("t", "g", 10)
		})
	}
}

func TestLightOffsetsThatWerePassedOverCountOnlyInTheMastersFolder(t *testing.T) {
	for id, want := range []int64{100, 20} {
		t.Run(fmt.Sprint("node ", id), func(t *testing.T) {
			t.Parallel()
			n := newNode(t, int64(id), asyncMaster)
			n.start().awaitOpen().commit("t", "g", 20)
			n.halt()
			n.inherits(map[string]string{"lmqConsumerOffset.json": `{"offsetTable":{"t@g":{0:100}}}`})
			n.age("lmqConsumerOffset.json", time.Hour)
			if got := n.start().awaitOpen().offset("t", "g"); got != want {
				t.Errorf("the offset is %d, want %d", got, want)
			}
		})
	}
}
