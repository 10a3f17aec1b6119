package app

import (
	"regexp"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
)

func TestAPlannedChangeLogsNoWarning(t *testing.T) {
	t.Parallel()
	nodes := freeNodes(t, 3)
	file := write(t, "broker.yaml", "nodes: ["+strings.Join(nodes, ", ")+"]\nproxy: {autoCreateTopicEnable: true}\n")
	var all []*child
	for _, entry := range nodes {
		all = append(all, start(t, t.TempDir(), "-config", file, "-node", entry))
	}
	logged := map[*child]int{}
	for _, b := range all {
		b.ready().mustSend("before")
		logged[b] = len(b.log.String())
	}
	conn, err := grpcx.Dial(nodes[1], grpcx.ClientOptions{})
	testkit.Must(t, err)
	defer conn.Close()
	next := storagev1.NewStorageAdminServiceClient(conn)
	testkit.Eventually(t, "a slave that can take over", func() bool {
		st, _ := next.Status(t.Context(), &storagev1.StatusRequest{})
		return st.GetFailover().GetGroupReady() && st.GetFailover().GetObstacle() == ""
	})
	began := time.Now()
	if _, err := next.Promote(t.Context(), &storagev1.PromoteRequest{}); err != nil {
		t.Fatal(err)
	}
	for _, b := range all {
		b.mustSend("after")
		warnings := regexp.MustCompile(`level=(WARN|ERROR).*`).FindAllString(b.log.String()[logged[b]:], -1)
		if len(warnings) > 0 && time.Since(began) < loglevel.WarnAfter { // A slower change is meant to warn.
			t.Errorf("%s has logged %q", b.endpoint, warnings)
		}
	}
}
