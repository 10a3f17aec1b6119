package mastership

import (
	"cmp"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Many remedies share these phrases.
const (
	remedyReconnects = "none is needed: the link is made again by itself; where this repeats, "
	seeLog           = "look at this node's log"
)

// defaultRemedies are the remedies of reasons whose errors name none.
var defaultRemedies = map[string]string{
	// These reasons come from a change of the master.
	"STEPPED_DOWN":       "none is needed: this node is about to follow the new master",
	"DEMOTED":            "promote a node: until then no node takes sends",
	"PROMOTING":          "wait: this node is about to accept writes",
	"PROMISED":           "wait: a new master is about to accept writes. If none does, look at the Status of the peers",
	"NEW_EPOCH":          remedyReconnects + "look at the Status of the peers",
	"REPLACED":           "none is needed: a newer link of the same node took over. Where two take turns, give each node a brokerId of its own",
	"REVOKED":            remedyReconnects + "look at the upstream's log",
	"HISTORY_CHANGED":    remedyReconnects + "look at the upstream's Status",
	"NOT_OPEN":           "wait until this master accepts writes: its Status says what it waits for",
	"CANDIDACY_ENDED":    "none is needed: it is tried again. Where this repeats, two nodes try to become master: demote one of them",
	"NOT_MASTER":         "look at the Status of the peers",
	"NOT_PROMOTED":       "look at the Status of the peers",
	"PROMOTION_HALF_WAY": "wait, or give it up with `tandemctl demote NODE`",
	"NOT_DRAINED":        "look at the Status of the master",
	"HELD_TOO_LONG":      "none is needed: sends are taken again",
	"STOPPED":            "start the storage again",
	"COPIED":             "none is needed: the log is copied",
	"SERVER_STOPPING":    "start the upstream again",
	"BAD_LINEAGE":        "restore tandem/lineage, or start the node as a slave in an empty folder",
	"BAD_EPOCH_LIST":     "look at tandem/lineage of the node that sent it, and run the same version on both",
	"BAD_CHECKSUMS":      "run the same version on both nodes",
	"RANGE_OUTSIDE_LOG":  remedyReconnects + "compare the Status of both nodes",

	// These reasons come from a master that cannot serve.
	"TOO_FEW_SLAVES": "fewer than ha.required slaves follow this master: start them or a pair's witness, or look at " +
		"their Status. If they have a newer master, this node cannot reach it or has a full disk",
	"DISK_STALLED": "look at this node's disk: a write has not ended within syncFlushTimeout",

	// These reasons come from a replication link.
	"LINK_ENDED":      remedyReconnects + "look at the upstream's log",
	"LINK_BROKEN":     remedyReconnects + "look at the network between the nodes",
	"LOG_CLOSED":      "none is needed after a truncation: the link is made again. Else the log has failed: " + seeLog,
	"UPSTREAM_SILENT": "look at the upstream and the network between: it may be stopped or overloaded",
	"CONNECT_FAILED":  "check that the upstream runs, and its haAdvertise",
	"APPEND_FAILED":   seeLog,

	// These reasons come from this node's log.
	"DISK_FULL":           "free some space on this node's disk, or enlarge it: it goes on by itself",
	"FOLDER_LOCKED":       "stop the other process that uses the folder",
	"FILE_CORRUPT":        "restore the file from a copy",
	"FILE_SIZE":           "check this node's mappedFileSizeCommitLog, or start it in an empty folder",
	"FILE_MISSING":        "bring the file back, or start this node in an empty folder",
	"FILE_MISPLACED":      "move the file out of commitlog/",
	"FILE_BUSY":           "none is needed: it is tried again when the readers are done",
	"SYNC_FAILED":         "the disk has failed: replace it, then start this node in an empty folder",
	"RECORD_TOO_LARGE":    "raise mappedFileSizeCommitLog, or lower maxMessageSize",
	"OFFSET_GAP":          remedyReconnects + "compare both logs with `tandemctl verify`",
	"OFFSET_OUT_OF_RANGE": remedyReconnects + "compare both logs with `tandemctl verify`",
	"LOG_CUTTING":         "none is needed: it is tried again after the truncation",
	"ROLLBACK_STALE":      remedyReconnects + seeLog,
}

// DefaultRemedy is the remedy of a reason whose error names none; "" for one that is not known here.
func DefaultRemedy(reason string) string { return defaultRemedies[reason] }

// reasonOf returns the reason that Status shows for an error.
func reasonOf(err error) string {
	if e := mostRelevantError(err); e != nil && e.Reason != "" {
		return e.Reason
	}
	return "FAILED"
}

// remedyOf returns what an operator can do about err, or else the error's text.
func remedyOf(err error) string {
	if err == nil {
		return ""
	}
	if e := mostRelevantError(err); e != nil {
		remedy := cmp.Or(e.Remedy, defaultRemedies[e.Reason], err.Error())
		if why := unreachableCause(e); why != "" { // The reason alone does not name the cause.
			return why + ": " + remedy
		}
		return remedy
	}
	return err.Error() + ": " + seeLog
}

// mostRelevantError returns the error of a full disk if the chain has one, or else the outermost error.
func mostRelevantError(err error) *errdefs.Error {
	first := errdefs.As(err)
	for e := first; e != nil; e = errdefs.As(e.Cause) {
		if e.Class == errdefs.ResourceExhausted {
			return e
		}
	}
	return first
}
