package app

import (
	"path/filepath"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// unpackArchived returns a second broker of the release, and the URL of its archive. The broker has the accounts of
// the first one, two lite topics, a lite group with an offset, and a topic with priorities. The oldest messages of
// the topic orders have left its folder, and the archive keeps them for ever.
func unpackArchived(t *testing.T, from release.Release) (r *released, url string) {
	t.Helper()
	r = unpackReleased(t, from)
	r.dir = filepath.Join(r.dir, "archived")
	r.keyFile = filepath.Join(r.dir, "cluster.key")
	return r, "file://" + filepath.Join(r.dir, "archive")
}

func TestReleasedFolderWithLiteTopicsAndAnArchive(t *testing.T) {
	t.Parallel()
	release.Each(t, 5, func(t *testing.T, from release.Release) {
		r, url := unpackArchived(t, from)
		r.startOn("data", "-set", "archive.url="+url)
		r.hasAllThatWasArchived()
	})
}

func TestReleasedArchiveIsRestored(t *testing.T) {
	t.Parallel()
	ctl := filepath.Join(programtest.BinDir(t, "tandemctl"), "tandemctl")
	release.Each(t, 5, func(t *testing.T, from release.Release) {
		r, url := unpackArchived(t, from)
		mustRun(t, r.dir, ctl, "archive", "verify", "--archive", url)
		mustRun(t, r.dir, ctl, "restore", "--archive", url, "restored")
		r.startOn("restored", "-set", "archive.url="+url)
		r.hasAllThatWasArchived()
	})
}

// hasAllThatWasArchived reads each queue from its very first message, and compares the tables and the accounts.
func (r *released) hasAllThatWasArchived() {
	t := r.t
	reader := need(need(r.cluster.Broker(""))(t).Storage())(t).Reader()
	var messages []*storagev1.StoredMessage
	for _, q := range release.Stored[storagev1.Queue](t, r.from, "broker", "archived-queue") {
		get := &client.GetRequest{Topic: q.GetTopic(), QueueId: q.GetQueueId()}
		testkit.Eventually(t, "the messages of "+q.String(), func() bool {
			got, _ := reader.Get(t.Context(), get) // A read fails until the node has listed the archive.
			messages = append(messages, got.GetMessages()...)
			get.QueueOffset += int64(len(got.GetMessages()))
			return get.GetQueueOffset() >= q.GetMaxQueueOffset()
		})
	}
	release.Same(t, "messages", messages,
		release.Stored[storagev1.StoredMessage](t, r.from, "broker", "archived-message"))
	r.hasTables("archived-")
	r.hasAccounts(parts)
}
