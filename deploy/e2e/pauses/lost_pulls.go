package pauses

import (
	"regexp"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const (
	// classicJavaLog is the log of all classic Java clients, below the folder of the scene.
	classicJavaLog = "logs/rocketmqlogs/rocketmq_client.log"
	// pullTimeout is the time for which a classic client waits for the answer to a pull.
	pullTimeout = 30 * time.Second
)

var (
	timedOutRequest = regexp.MustCompile(`remove timeout request, .*beginTimestamp=(\d+)`)
	timedOutPull    = regexp.MustCompile(`pull request exception, group=([^,]+),.*\n\S+RemotingTimeoutException.*/([\d.]+):`)
)

// groupsWithLostPulls returns the consumer groups whose classic Java clients have waited for pulls to a killed broker.
// The client forgets to fail these pulls if it reconnects before it has handled the reset of the old connection, so no
// server can shorten the wait. The manual states that in concepts/failover.md, "What clients notice".
//
// No group is excused if a request has timed out that was not under way at the kill, or a pull to another broker.
func groupsWithLostPulls(log, killedIP string, killed time.Time) map[string]bool {
	requests := timedOutRequest.FindAllStringSubmatch(log, -1)
	if len(requests) == 0 {
		return nil
	}
	for _, request := range requests {
		began := time.UnixMilli(must.Get(strconv.ParseInt(request[1], 10, 64)))
		if began.After(killed) || killed.Sub(began) > pullTimeout {
			return nil
		}
	}
	groups := map[string]bool{}
	for _, pull := range timedOutPull.FindAllStringSubmatch(log, -1) {
		if pull[2] != killedIP {
			return nil
		}
		groups[pull[1]] = true
	}
	return groups
}
