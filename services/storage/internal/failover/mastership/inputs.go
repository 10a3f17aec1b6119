package mastership

import (
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// actorMessage is what the actor is asked to do. Fields after a blank line are its answer, set when send returns.
type actorMessage any

// Calls of peers and operators.
type (
	// promiseCall asks for a promise. peers may vouch for an epoch far above this node's epochs.
	promiseCall struct {
		request epoch.PromiseRequest
		peers   []epoch.PeerState

		state epoch.PeerState
	}
	// followCall asks for a link, followerLeft ends it.
	followCall struct {
		request  epoch.FollowRequest
		tail     epoch.TailComparison
		follower *follower

		answer epoch.FollowAnswer
	}
	followerLeft struct{ follower *follower }
	// holdPutsCall has a master hold puts back until holdEnded, for a Drain or, without a request, for a demotion.
	holdPutsCall struct {
		request *epoch.DrainRequest

		hold *putHold
	}
	holdEnded struct{ hold *putHold }
	// promoteCall makes the node a master that does not accept writes yet, if it still has seenLineage.
	promoteCall struct {
		seenLineage epoch.Lineage
		decision    epoch.LeadDecision
		promotion   *promotion
		caller      trace.SpanContext
	}
	// promoteCallerLeft says that the operator no longer waits for a promotion, which then goes on without force.
	promoteCallerLeft struct{}
	// takeOverCall makes a slave a candidate, at the request of the master of masterEpoch.
	takeOverCall struct {
		masterEpoch epochs.Key
		cause       string
		caller      trace.SpanContext

		election *election
	}
	// siteCall has the actor act on the generation. This site may take the next generation by force, or copy
	// the other site, and the report of a node there may ask for the next generation.
	siteCall struct {
		forceGeneration, joinOtherSite bool
		report                         epoch.SiteReport
	}
	// oldCopyFound says that a caller has seen a stamp that this node lacks.
	oldCopyFound struct{}
	// demoteCall makes the node a slave.
	demoteCall struct{ result DemoteResult }
)

// Reports of the task of a master.
type (
	// leadFactsQuery asks what a start or a promotion is decided on.
	leadFactsQuery struct{ state epoch.LeadFacts }
	// candidacy says that the task will ask the peers to promise epoch. The node had promised expectedPromise.
	candidacy struct{ expectedPromise, epoch epochs.Key }
	// leadershipWon asks the actor to begin or resume the epoch of decision. The log is durable up to end.
	leadershipWon struct {
		decision  epoch.LeadDecision
		end       int64
		unreached []string // peers that a master has not asked before it resumes
		voters    []string // the nodes that have promised a new epoch
		// See epoch.Takeover.
		forced, allComplete bool
		forcedPromotion     epoch.ForcedPromotion
	}
	// writesBlocked says why the master cannot accept writes yet.
	writesBlocked struct{ reason, remedy string }
	// stepDownDecided says that a starting master has to become a slave.
	stepDownDecided struct{}
	// peersPolled has the states of a writable master's peers.
	peersPolled struct{ result pollResult }
	// syncFlushChange says whether the master confirms only flushed puts from now on.
	syncFlushChange struct{ on bool }
)

// Reports of a task that follows or copies.
type (
	// handshakeStateQuery asks for the state that a slave needs for its handshake.
	handshakeStateQuery struct {
		lineage       epoch.Lineage
		downstreamIDs []int64 // node ids below this node, itself included
		pathToMaster  []int64 // node ids from the last upstream to the master
	}
	// promiseLearned has the epoch that the node may have promised before it lost its lineage.
	promiseLearned struct{ epochKey epochs.Key }
	// historyWillChange announces a truncation or a new epoch history. With resetsLog, the log will be emptied.
	historyWillChange struct{ resetsLog bool }
	// linkStarted says that the slave is about to append what its upstream sends. linkEnded says that it has stopped.
	linkStarted struct {
		nextLineage  epoch.Lineage
		pathToMaster []int64
	}
	linkEnded struct{}
	// caughtUp says that the slave has flushed all that the master had when the link began.
	caughtUp struct{ flushed int64 }
	// requiredAcksLearned has a new answer of the upstream on ha.required.
	requiredAcksLearned struct{ answer epoch.FollowAnswer }
)
