package app

import (
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestADeletedTopicHasNoLag(t *testing.T) {
	t.Parallel()
	m, _ := led(t)
	m.create(topicA)
	m.commit(topicA, groupA, 90)
	if _, err := m.topics().DeleteTopic(t.Context(), &configsyncv1.DeleteTopicRequest{Name: topicA}); err != nil {
		t.Fatal(err)
	}
	m.halt()
	m.start().awaitOpen()
	m.expect("lag", m.lags(&configsyncv1.ListLagRequest{IncludeUncommitted: true}))
	m.expect("metric", m.measured("tandem_consumer_lag_messages"))
}
