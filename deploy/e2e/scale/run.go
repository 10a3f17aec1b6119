package scale

import (
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

const (
	liveTopic, idleTopic = "live", "idle"
	liveQueues           = 8
	sendTimeout          = 3 * time.Second
	progressEvery        = 5 * time.Second
)

// The sizes of the scenes.
const (
	crowdPulls, crowdReceives = 200_000, 100_000
	frozenConsumers           = 1000
	overloadClients           = 2000
	overloadCores             = 0.5     // of each node
	liteTopics                = 100_000 // of the scene lite, and of each wave
	rocketLiteTopics          = 10_000
	liteGroupSize             = 100
	waves                     = 10
	urgentBacklog             = 1_000_000
	longLogSize               = 10 << 30
	retentionLogSize          = 4 << 30
	quotaRounds               = 15 // pairs of phases for each protocol
	rocketWarmUp              = time.Minute
)

// run is one scene, with the flags of this suite.
type run struct {
	*rig.Run
	short, rocketMQ bool
	profile         string
	bulkRate        float64
	// lowerMemory replaces limits of chartMemory.
	lowerMemory map[string]int
}
