package pauses

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// shortPause is the longest pause that counts as unnoticed.
const shortPause = 3 * time.Second

// results is what a scene has found.
type results struct {
	Rows []row
	// Findings has the messages that were not consumed, or that an ordered group consumed out of order or side by side.
	Findings []string
}

// row is what one client family has noticed of one step.
type row struct {
	Step, Family string
	// Plain and Ordered are the producers of messages without and with an ordering key.
	Plain, Ordered sends
	// PlainGroups and OrderedGroups are the longest pauses of the unordered and the ordered consumer groups.
	PlainGroups, OrderedGroups time.Duration
	// GroupsWithLostPulls is the longest pause of the unordered groups that groupsWithLostPulls excuses.
	GroupsWithLostPulls time.Duration
}

func (r row) consumerPause() time.Duration { return max(r.PlainGroups, r.OrderedGroups) }

// sends is what some producers have noticed.
type sends struct {
	Confirmed, Failed int
	Pause             time.Duration
}

func (s sends) String() string {
	return fmt.Sprintf("%d of %d failed, %.1f s", s.Failed, s.Failed+s.Confirmed, s.Pause.Seconds())
}

func (r row) String() string {
	return fmt.Sprintf("sends: %v; ordered: %v; consumers: %.1f s; ordered: %.1f s",
		r.Plain, r.Ordered, max(r.PlainGroups, r.GroupsWithLostPulls).Seconds(), r.OrderedGroups.Seconds())
}

// goal returns what the manual promises for a row, or an empty text, and whether the promise has held.
func (p plan) goal(r row) (promise string, held bool) {
	sendPause := max(r.Plain.Pause, r.Ordered.Pause)
	pause, ofSlave := max(sendPause, r.consumerPause()), strings.Contains(r.Step, "slave")
	switch {
	case p.Setup == original:
	case p.Scene == storageCrash:
		return "none fails, consumers 2 s", r.Plain.Failed+r.Ordered.Failed == 0 && r.PlainGroups <= 2*time.Second
	case p.Scene == quickRestart && p.Setup == brokers && r.Family == classicGo: // it waits 30 s for a lost pull
		return "sends 4 s", sendPause <= 4*time.Second
	case p.Scene == quickRestart && p.Setup == brokers:
		promise = "sends 4 s, consumers 7 s"
		if r.GroupsWithLostPulls > 0 {
			promise += ", 37 s with lost pulls"
		}
		return promise, sendPause <= 4*time.Second && max(r.PlainGroups, r.GroupsWithLostPulls-pullTimeout) <= 7*time.Second
	case (p.Scene == silentSlave || p.Scene == silentMaster) && p.balanced():
		return "sends 7 s", sendPause <= 7*time.Second
	case p.Scene == rolling && p.balanced(): // a pull that ends with its proxy makes the Go client sleep for 3 s
		return "none fails", r.Plain.Failed+r.Ordered.Failed == 0
	case p.Scene == rolling, p.Setup == brokers && ofSlave && r.Family != grpcJava:
		return "none fails, 3 s", r.Plain.Failed+r.Ordered.Failed == 0 && pause <= shortPause
	case p.Setup == brokers && ofSlave:
		return "only ordered sends fail", r.Plain.Failed == 0
	}
	return "", true
}

// report adds the results of a scene that was played.
func report(to *rig.Report, p plan) {
	var found results
	must.Do(json.Unmarshal(must.Get(os.ReadFile(p.resultsFile())), &found))
	for _, r := range found.Rows {
		what := fmt.Sprintf("%s, %s, %s", p.Setup, r.Step, r.Family)
		if promise, held := p.goal(r); promise != "" {
			to.Check(what, r, promise, held)
		} else {
			to.Note(what, "%v", r)
		}
	}
	what := fmt.Sprintf("%s, %s: messages missed or out of order", p.Setup, p.Scene)
	if p.Setup == original {
		to.Note(what, "%d", len(found.Findings))
	} else {
		to.None(what, found.Findings)
	}
}
