package admin

import (
	"cmp"
	"fmt"
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/human"
)

// eventTexts has the sentence of each kind, without its subject, which is the event's node.
var eventTexts = map[storagev1.EventKind]string{
	storagev1.EventKind_EVENT_KIND_ELECTION:      "was elected",
	storagev1.EventKind_EVENT_KIND_HANDOVER:      "took over",
	storagev1.EventKind_EVENT_KIND_PROMOTION:     "was promoted",
	storagev1.EventKind_EVENT_KIND_SITE_SWITCH:   "took over from the other site",
	storagev1.EventKind_EVENT_KIND_START:         "became the master",
	storagev1.EventKind_EVENT_KIND_TRUNCATION:    "truncated its log",
	storagev1.EventKind_EVENT_KIND_SLAVE_BEHIND:  "fell behind",
	storagev1.EventKind_EVENT_KIND_SLAVE_IN_SYNC: "caught up",
	storagev1.EventKind_EVENT_KIND_SENDS_STOPPED: "stopped confirming sends",
	storagev1.EventKind_EVENT_KIND_SENDS_RESUMED: "confirmed sends again, which had stopped",
}

// causeTexts continue those sentences. MASTER stands for the master that the cause is about.
var causeTexts = map[string]string{
	"MASTER_CRASHED":      "because MASTER had crashed",
	"MASTER_SILENT":       "because MASTER had fallen silent",
	"MASTER_STOPPED":      "because MASTER was being stopped",
	"MASTER_STEPPED_DOWN": "because MASTER had stepped down or restarted",
	"CONFIG_SYNC_DOWN":    "because the config sync service of MASTER was down",
	"DISK_FULL":           "because the disk of MASTER was full",
	"DISK_STALLED":        "because the disk of MASTER hung",
	"TOO_FEW_SLAVES":      "because too few slaves followed MASTER",
	"NO_PROGRESS":         "because the slaves of MASTER acknowledged nothing",
	"OPERATOR":            "at an operator's command",
	"FORCED":              "by force",
	"STARTED":             "after it had started",
	"STARTED_AFTER_CRASH": "after it had started from a crash or a loss of power",
	"DIVERGED":            "because the new master lacked its last messages",
	"LOG_RESET":           "to copy it anew",
	"DISCONNECTED":        "because its link to the master had ended",
	"LAGGING":             "because it copied too slowly",
}

// summaryOfEvent says in a sentence what has happened, and why.
func summaryOfEvent(e *Event) string {
	text := e.GetNode() + " " + cmp.Or(eventTexts[e.GetKind()], "had an event of a newer version")
	if cause, known := causeTexts[e.GetCause()]; known {
		text += " " + strings.Replace(cause, "MASTER", strings.TrimSpace("the master "+e.GetPreviousMaster()), 1)
	} else if e.GetCause() != "" {
		text += " with the reason " + e.GetCause()
	}
	if behind := e.GetTimeBehind(); behind != nil {
		text += fmt.Sprint(" after ", human.Duration(behind.AsDuration()))
	}
	return text + "."
}
