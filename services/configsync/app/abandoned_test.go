package app

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestAbandonedGroupsHideNoLiveOne(t *testing.T) {
	t.Parallel()
	m, _ := led(t) // Two queues of topicA hold 5 to 100.
	until(t, "the coordinator", func(context.Context) (bool, string) {
		_, leads := m.app.groups.GroupActivity(groupA)
		return leads, ""
	})
	var offsets []string
	for i := range 1100 {
		offsets = append(offsets, fmt.Sprintf(`"TopicA@Abandoned%04d":{"0":1}`, i))
	}
	_, err := m.importText(configsyncv1.Kind_KIND_CONSUMER_OFFSETS, merge,
		`{"offsetTable":{`+strings.Join(offsets, ",")+`}}`)
	testkit.Must(t, err)
	m.commit(topicA, groupA, 99)
	for _, name := range []string{"tandem_consumer_lag_messages", "tandem_consumer_members"} {
		series := m.measured(name)
		isLive := func(s string) bool { return strings.Contains(s, groupA) }
		if len(series) != 1000 || !slices.ContainsFunc(series, isLive) {
			t.Errorf("%s has %d series, want 1,000 with the live group's", name, len(series))
		}
	}
	m.expect("with one idle group", m.lags(&configsyncv1.ListLagRequest{MaxIdleGroups: 1, PageSize: 1}),
		"TopicA@Abandoned0000/0 at 1: 95", "TopicA@GroupA/0 at 99: 1")
	m.expect("from a group on", m.lags(&configsyncv1.ListLagRequest{StartTopic: topicA, StartGroup: "Abandoned1099"}),
		"TopicA@Abandoned1099/0 at 1: 95", "TopicA@GroupA/0 at 99: 1")
	m.expect("a range", m.lags(&configsyncv1.ListLagRequest{AfterGroup: "Abandoned0006", LastGroup: "Abandoned0007"}),
		"TopicA@Abandoned0007/0 at 1: 95")
}
