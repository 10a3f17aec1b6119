package app

import (
	"errors"
	"strings"
	"testing"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/configsync/internal/rpc"
)

func TestLiteEntriesWaitForTheLastProxy(t *testing.T) {
	t.Parallel()
	m, _ := led(t)
	announce := func(upgraded bool) error {
		conn := servicetest.Dial(t, m.cfg.Listen)
		_, err := clusterv1.NewProxyRegistryServiceClient(conn).Announce(t.Context(), &clusterv1.AnnounceRequest{
			Proxy: &clusterv1.Proxy{Host: "h", Listen: ":8081", KnowsLiteTopics: upgraded},
		})
		return errors.Join(err, conn.Close())
	}
	topic := func(name, kind string) error {
		_, err := m.topics().UpdateTopic(t.Context(), &configsyncv1.UpdateTopicRequest{
			Topic:        &configsyncv1.Topic{Name: name, Attributes: map[string]string{"message.type": kind}},
			AllowMissing: true,
		})
		return grpcx.FromStatus(err)
	}
	group := func() error {
		_, err := m.groups().CreateSubscriptionGroup(t.Context(), &configsyncv1.CreateSubscriptionGroupRequest{
			Group: &configsyncv1.SubscriptionGroup{Name: "g", Attributes: map[string]string{"lite.bind.topic": "chat"}},
		})
		return grpcx.FromStatus(err)
	}
	imported := func() error {
		_, err := m.importText(configsyncv1.Kind_KIND_TOPICS, configsyncv1.ImportMode_IMPORT_MODE_MERGE,
			`{"topicConfigTable":{"in":{"topicName":"in","attributes":{"message.type":"LITE"}}}}`)
		return grpcx.FromStatus(err)
	}
	err := errors.Join(topic("old", "LITE"), announce(false), topic("old", "lite"), topic("chat", "PRIORITY"))
	testkit.Must(t, err)
	for _, err := range []error{topic("chat", "LITE"), topic("new", "LITE"), group(), imported()} {
		if !errors.Is(err, rpc.ErrOldRelease) || !strings.Contains(err.Error(), "the proxy :8081 on h") {
			t.Errorf("%v, want a refusal that names the proxy", err)
		}
	}
	if err := errors.Join(announce(true), topic("chat", "LITE"), group(), imported()); err != nil {
		t.Error(err)
	}
}
