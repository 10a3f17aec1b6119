package app

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

func TestAnIdleMasterAnswersFewCalls(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	nodes := freeNodes(t, 3)
	file := write(t, "broker.yaml", "nodes: ["+strings.Join(nodes, ", ")+"]\n")
	var all []*child
	for _, entry := range nodes {
		all = append(all, start(t, t.TempDir(), "-config", file, "-node", entry))
	}
	for _, b := range all {
		b.ready()
	}
	debug, err := net.ResolveTCPAddr("tcp", nodes[0])
	testkit.Must(t, err)
	debug.Port += toDebug
	answered := func() (sum int) {
		for _, line := range servicetest.Metrics(t, debug) {
			if strings.HasPrefix(line, "rpc_server_call_duration_seconds_count") {
				n, _ := strconv.Atoi(line[strings.LastIndexByte(line, ' ')+1:])
				sum += n
			}
		}
		return sum
	}
	// Proxies call more often after their start, and while a busy machine delays the nodes.
	testkit.Eventually(t, "at most 25 calls a second", func() bool {
		began, before := time.Now(), answered()
		<-time.After(4 * time.Second)
		rate := float64(answered()-before) / time.Since(began).Seconds()
		t.Logf("%.1f calls a second", rate)
		return rate > 0 && rate <= 25
	})
}
