package epoch

// rule names one of the rules without which data can be lost. The code that applies a rule names it; only the simulation
// disables one.
type rule uint64

const (
	rulePromise     rule = 1 << iota // a peer that responds has promised, and follows nothing lower
	ruleLowRef                       // an upstream below the caller's promise refuses
	ruleReached                      // logs rank by the highest epoch whose start they have reached
	ruleQuorum                       // a promotion needs responses of N - required complete nodes
	ruleComplete                     // nodes that may lack something do not count
	ruleStartOrder                   // a starting master copies the best-ranked log among its peers
	ruleNotWritable                  // a master that does not accept writes refuses slaves
	ruleChainAhead                   // a slave never truncates a node that is merely ahead of it
	ruleOwnStart                     // reports below the start of the local epoch confirm nothing
	ruleFlushed                      // Readable never passes Flushed with sync flush
	ruleDropNew                      // a new epoch closes the links
	ruleDropEmpty                    // a new epoch drops every entry at or past the end
	ruleKeep                         // what cannot be kept is not truncated
	ruleMaxE                         // a new number is above every peer's numbers
	ruleStartQuorum                  // a starting master needs the quorum as well
	ruleEmpty                        // a node that has forgotten its promises polls its peers and promises first
	ruleEndPuts                      // a step-down ends the waiting puts
	ruleLeast                        // a quorum counts by the lowest ha.required that messages were confirmed by
	ruleLowered                      // a lower ha.required needs a new epoch
	ruleInformed                     // and so many nodes that know of it that the others are too few to become master
	ruleEverywhere                   // a higher one counts when all nodes have what was confirmed before
	ruleMostFirst                    // and when all nodes know that others may count by it
	ruleElected                      // who has promised another epoch of the same number follows the one that most nodes have promised

	// Rules of automatic failover. Without most of them no data is lost, but a master is replaced needlessly or late.

	rulePrevote     // a candidate first has the votes of a quorum
	ruleSticky      // a peer promises an automatic candidate only if it votes for it
	rulePatience    // a node that has promised, or is a candidate, votes for no other one for a while
	ruleYield       // except for one that comes first in the order of candidates
	ruleAwake       // after a start, a pause or an isolation a node counts silence anew and has no vote until then
	ruleAble        // a master that cannot serve says so, and counts as silent
	ruleFutile      // but is not replaced while no other master would have enough slaves
	ruleOrder       // the best log is a candidate first
	ruleCopy        // a candidate takes the best log of those who promised
	ruleAdopt       // and truncates what that log does not have
	ruleSource      // but only while that node still has what it promised with
	ruleCopying     // a candidate whose log grows does not count as silent
	ruleFirst       // the last master is a candidate without waiting
	ruleAllVote     // a node that is not complete is a candidate once all vote for it
	ruleAgree       // without agreed members it takes all nodes
	ruleAgreedPeers // and only peers that still have that agreement count for a quorum
	ruleUndecided   // a node that has forgotten its promises waits for the end of a peer's candidacy
	ruleSyncFirst   // a slave with a config sync node comes before one without
	ruleSyncSteady  // a master hands over for lack of one only to a slave that has had one for a while
	ruleSyncFutile  // and not to one whose config sync node has failed to lead
	ruleSyncTables  // or lacks topics or groups

	// Rules of a pair with a witness.

	ruleSaved        // a master confirms alone only after the witness has saved that
	ruleWaitFirst    // it stops that before it asks for both nodes
	ruleCaughtUp     // and waits until the slave has all that it may have confirmed
	ruleNewerEpoch   // the witness saves no request of an older epoch
	ruleNumber       // and in one epoch only a higher number
	ruleMember       // it elects only a node of the record
	ruleShrink       // which is the only node from then on
	ruleRecordID     // it saves only requests that name the id of its record
	ruleBothFirst    // the first of which is for both nodes
	ruleWitnessWaits // it votes only after no serving master has called for the timeout
	ruleOwnRecord    // a node goes by the record whose id it has saved, and by no other one
	ruleFreshRecord  // a master takes up only a record that was made for it
	ruleBothKnow     // and fills it only after the slave has saved its id
	ruleAgreedPair   // a node whose members are not agreed does without the witness
	ruleBothNodes    // while a master may have been alone it takes all nodes, also without ha.witness
	ruleLeaves       // a master goes on alone at once when its slave stops in order
)

// disabledRules is a set of rules. Production code uses the zero value: every rule is enabled.
type disabledRules rule

func (w disabledRules) enabled(r rule) bool { return rule(w)&r == 0 }
