package app

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

func TestARetentionThatCannotBeKeptIsRefused(t *testing.T) {
	t.Parallel()
	m, st := led(t)
	age := func(d time.Duration) *storagev1.RetentionStatus {
		return &storagev1.RetentionStatus{MaxAge: durationpb.New(d)}
	}
	short, archive := age(72*time.Hour), &storagev1.ArchiveStatus{Url: "/archive"}
	st.keeps(short, nil)
	if _, err := m.importText(configsyncv1.Kind_KIND_TOPICS, configsyncv1.ImportMode_IMPORT_MODE_MERGE,
		`{"topicConfigTable":{"old":{"topicName":"old","attributes":{"reserve.time":"999"}}}}`); err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		retention             *storagev1.RetentionStatus
		archive               *storagev1.ArchiveStatus
		topic, hours, refusal string
	}{
		{short, nil, "new", "73", "removes all messages after 72 hours"},
		{short, nil, "new", "72", ""},
		{short, nil, "new", "9223372036854775807", "set archive.url"},
		{short, nil, "old", "999", ""},
		{short, nil, "old", "998", "raise fileReservedTime"},
		{short, nil, "old", "-1", ""},
		{short, archive, "new", "8760", ""},
		{short, archive, "%DLQ%g", "8760", ""},
		{short, archive, "rmq_sys_own", "8760", "of the system"},
		{age(0), nil, "new", "1000", ""},
		{nil, nil, "new", "2000", ""},
	} {
		st.keeps(step.retention, step.archive)
		topic := &configsyncv1.Topic{
			Name: step.topic, Attributes: map[string]string{"reserve.time": step.hours, "step": string(rune('a' + i))},
		}
		_, err := m.topics().UpdateTopic(t.Context(), &configsyncv1.UpdateTopicRequest{Topic: topic, AllowMissing: true})
		if (err == nil) != (step.refusal == "") || err != nil && !strings.Contains(grpcx.FromStatus(err).Error(), step.refusal) {
			t.Errorf("step %d: %v", i, err)
		}
	}
}

func (f *fakeStorage) keeps(retention *storagev1.RetentionStatus, archive *storagev1.ArchiveStatus) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.retention, f.archive = retention, archive
}
