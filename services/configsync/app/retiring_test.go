package app

import (
	"testing"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestARetiredBrokerGroupGetsNoWritableTopic(t *testing.T) {
	t.Parallel()
	m, _ := led(t)
	const read, readWrite = 4, 6
	done := func(_ any, err error) {
		t.Helper()
		testkit.Must(t, err)
	}
	topic := func(name string, perm int32) *configsyncv1.Topic { return &configsyncv1.Topic{Name: name, Perm: &perm} }
	create := func(name string, perm int32) {
		done(m.topics().CreateTopic(t.Context(), &configsyncv1.CreateTopicRequest{Topic: topic(name, perm)}))
	}
	expect := func(name string, perm int32) (etag uint64) {
		t.Helper()
		got, err := m.topics().GetTopic(t.Context(), &configsyncv1.GetTopicRequest{Name: name})
		if err != nil || got.GetTopic().GetPerm() != perm {
			t.Errorf("%s: %v, %v; want the permission %d", name, got.GetTopic(), err, perm)
		}
		return got.GetTopic().GetEtag()
	}
	create("held", readWrite)
	create("stopped", read)
	create(rocketmq.TopicRetiring, 0)

	for name, perm := range map[string]int32{"created": read, "%RETRY%g": readWrite, "%DLQ%g": readWrite} {
		create(name, readWrite)
		expect(name, perm)
	}
	for name, perm := range map[string]int32{"missing": read, "stopped": read, "held": readWrite} {
		done(m.topics().UpdateTopic(t.Context(),
			&configsyncv1.UpdateTopicRequest{Topic: topic(name, readWrite), AllowMissing: true})) // as for mqadmin
		expect(name, perm)
	}
	const kind = configsyncv1.Kind_KIND_TOPICS
	for _, mode := range []configsyncv1.ImportMode{merge, configsyncv1.ImportMode_IMPORT_MODE_REPLACE} {
		for _, name := range []string{"stopped", "imported"} {
			done(m.importText(kind, mode, oneEntry(kind, name, `{"perm":6}`)))
			expect(name, read)
		}
		expect(rocketmq.TopicRetiring, 0)
	}

	done(m.topics().UpdateTopic(t.Context(), &configsyncv1.UpdateTopicRequest{
		Topic: topic("imported", readWrite), IfEtag: expect("imported", read),
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"perm"}},
	}))
	expect("imported", readWrite)
	done(m.topics().DeleteTopic(t.Context(), &configsyncv1.DeleteTopicRequest{Name: rocketmq.TopicRetiring}))
	create("reinstated", readWrite)
	expect("reinstated", readWrite)
}
