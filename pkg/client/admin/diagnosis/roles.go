package diagnosis

import (
	"fmt"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// Warning is a risk of a promotion or a demotion.
type Warning struct {
	// Code is a stable name for programs.
	Code string
	// Text has complete sentences, with line breaks for a terminal.
	Text string
	// Serious marks what an operator should see even if the change is decided already.
	Serious bool
}

// PromotionWarnings returns what an operator should know before a storage is promoted.
func PromotionWarnings(s *client.NodeStatus, force bool) (all []Warning) {
	if Writable(s) && force {
		return behindWarning(s, force)
	}
	if Writable(s) {
		return nil
	}
	if !s.GetWhole() {
		all = append(all, Warning{
			Code: "LOG_INCOMPLETE",
			Text: "It may lack messages that it once had, as its machine went down or its folder is new.",
		})
	}
	if force {
		all = append(append(all, oneCopyWarning(s)...), copyAgeWarning(s)...)
	}
	all = append(append(all, configSyncWarning(s)...), behindWarning(s, force)...)
	all = append(all, archiveWarning(s)...)
	if GroupReason(s) == ReasonNoMaster {
		all = append(all, Warning{
			Code: "ELECTION_PENDING",
			Text: "The group is about to elect a master by itself (ha.failover): no promotion is needed.",
		})
	}
	if force {
		all = append(all, Warning{
			Code: "FORCED",
			Text: "By force it becomes master with this log and whichever nodes respond: what only others have is " +
				"truncated there,\nand messages that were answered PUT_OK can be lost.",
		})
	}
	return all
}

// DemotionWarnings returns what an operator should know before a storage is demoted.
func DemotionWarnings(s *client.NodeStatus) []Warning {
	switch f := s.GetFailover(); {
	case s.GetRole() == storagev1.Role_ROLE_SLAVE, f.GetGroupReady():
		return nil
	case f == nil:
		return serious("FAILOVER_OFF", "It will take no more sends, and "+AfterDemotion(s)+".")
	}
	return serious("FAILOVER_NOT_READY", "It will take no more sends, and "+AfterDemotion(s)+".")
}

// AfterDemotion says in a clause who takes the sends once a master is demoted.
func AfterDemotion(s *client.NodeStatus) string {
	switch f := s.GetFailover(); {
	case f == nil:
		return "no node takes over by itself"
	case f.GetGroupReady():
		return "a slave takes over"
	default:
		return "the group may be left without a master (" + f.GetGroupReason() + ")"
	}
}

func serious(code, text string) []Warning { return []Warning{{Code: code, Text: text, Serious: true}} }

// oneCopyWarning says what a forced promotion gives up in a pair whose master has confirmed alone, or may have.
func oneCopyWarning(s *client.NodeStatus) []Warning {
	givenUp := fmt.Sprintf("Every message that the other node has confirmed beyond offset %d is given up. "+
		"If that node comes\nback, they are truncated from its log and kept (tandemctl rollback list). "+
		"To lose none, start it instead.", s.GetWatermarks().GetWrittenOffset())
	switch {
	case LeftOut(s):
		return serious(ReasonOneCopy, "The pair has one copy: the other node has gone on alone.\n"+givenUp)
	case s.GetFailover().GetWitness().GetReason() != "":
		return serious("MAYBE_ONE_COPY", "The witness cannot say whether the other node has gone on alone.\n"+givenUp+
			"\nWithout the witness's record, the new master takes sends only once a second node follows it, "+
			"which may be empty.")
	}
	return nil
}

// configSyncWarning is about a slave whose config sync node could not lead.
func configSyncWarning(s *client.NodeStatus) []Warning {
	c := s.GetConfigSync()
	switch c.GetReason() {
	case "CONFIG_SYNC_DOWN", "CONFIG_SYNC_UNFIT", "TOPIC_TABLE_STALE":
	default:
		return nil
	}
	text := fmt.Sprintf("Its config sync node %s does not work (%s). While this node is master without it,\n"+
		"consumers wait or go on at a slave", c.GetAddress(), c.GetReason())
	if s.GetFailover() != nil && s.GetConfigSync() != nil {
		text += ", and after ha.configSyncTimeout it hands over again"
	}
	return serious("CONFIG_SYNC_FAILS", text+".")
}

// behindWarning is about a node whose config sync node lacks changes that a leader has had.
func behindWarning(s *client.NodeStatus, force bool) []Warning {
	if !s.GetConfigSync().GetBehind() {
		return nil
	}
	then := "It leads only after a peer\nhas given it these changes."
	if force {
		then = "Those that only silent config sync nodes\nhave are given up for good."
	}
	return serious("CONFIG_SYNC_BEHIND", "Its config sync node lacks changes of topics, groups or accounts. "+then)
}
