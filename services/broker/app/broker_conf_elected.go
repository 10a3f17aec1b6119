package app

import (
	"fmt"
	"log/slog"
	"math"
	"strings"
)

// The modes in which RocketMQ elects its master, whatever the files say about roles.
const dLedgerMode, controllerMode = "DLedger mode", "controller mode"

// formerMode returns the mode that the file was written for, by a key that the move to Tandem leaves in it.
func (b *brokerConf) formerMode() (mode, key string) {
	switch {
	case len(b.c.Nodes) == 0:
	case b.has("dLegerPeers") && !b.has("enableDLegerCommitLog"):
		return dLedgerMode, "dLegerPeers"
	case b.has("controllerAddr") && !b.has("enableControllerMode"):
		return controllerMode, "controllerAddr"
	}
	return "", ""
}

// survivable is the most nodes that a group can lose and still elect a master. As many slaves must confirm a send.
func survivable(nodes int) int { return max((nodes-1)/2, 1) }

// electedKeys returns the lines that give a group of so many nodes the guarantees of a DLedger group.
func electedKeys(nodes int) string {
	switch {
	case nodes >= failoverMinimum:
		return fmt.Sprintf(" storage.ha.masterRole=%s storage.ha.failover=true storage.ha.required=%d", syncMaster,
			survivable(nodes))
	case nodes == 2:
		return " storage.ha.masterRole=" + syncMaster
	}
	return ""
}

// translateElected keeps the guarantees of a group that RocketMQ ran in DLedger mode or controller mode. Such files
// often have lines about roles that RocketMQ did not obey, and that would make the group asynchronous here.
func (b *brokerConf) translateElected() {
	mode, key := b.formerMode()
	nodes := len(b.c.Nodes)
	if mode == "" || mode == controllerMode && nodes < failoverMinimum && !b.c.hasWitness() {
		return
	}
	delete(b.byKey, "brokerRole")
	delete(b.byKey, "brokerId")
	const copies = "inSyncReplicas"
	if mode == dLedgerMode || b.number(copies, 0, math.MaxInt32) <= int64(survivable(nodes)) {
		delete(b.byKey, copies)
	}
	own := b.c.Storage
	if nodes == 1 || strings.EqualFold(own.HA.MasterRole, asyncMaster) && b.d.IsSet("storage.ha.masterRole") ||
		strings.EqualFold(own.BrokerRole, asyncMaster) && b.d.IsSet("storage.brokerRole") {
		return
	}
	b.set("storage.ha.masterRole", syncMaster, key)
	if !b.has(copies) {
		b.set("storage.ha.required", survivable(nodes), key)
	}
	b.d.Note(slog.LevelInfo, "the file has %s, so the group replicates synchronously and nodes gives the roles, "+
		"in place of %s", key, mode)
}

// reportLostFailover warns where a group that has elected its master no longer does. The roles must be derived.
func (b *brokerConf) reportLostFailover() {
	mode, _ := b.formerMode()
	nodes := len(b.c.Nodes)
	switch {
	case mode == "", nodes == 1, b.c.Storage.HA.Failover, b.d.IsSet("storage.master.address"):
	case nodes >= failoverMinimum:
		b.d.Note(slog.LevelWarn, "this group replaced a lost master in %s, and no longer does; for that, write%s",
			mode, electedKeys(nodes))
	case mode == controllerMode:
		b.d.Note(slog.LevelWarn, "this pair replaced a lost master in %s, and no longer does; for that, name a witness",
			mode)
	}
}
