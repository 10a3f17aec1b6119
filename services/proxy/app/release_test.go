package app

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// TestReleasedNames: flags, keys, variables and exit codes of the manual are there.
func TestReleasedNames(t *testing.T) { release.KeepService(t, "proxy", childVariable, defaultConfig()) }

// TestReleasedMetrics: so are the metrics.
func TestReleasedMetrics(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	r.send(r.message("x", nil))
	release.KeepMetrics(t, "proxy", r.env.DebugAddr())
}

// TestReleasedSnapshotAndReceipts starts a broker on a release's folder in which two groups, one of them ordered, have
// messages in flight. The handles that its proxy gave out count, and each group gets the rest with the same attempts.
func TestReleasedSnapshotAndReceipts(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	release.Each(t, 2, func(t *testing.T, from release.Release) {
		broker := startReleased(t, from)
		r := newRig(t, "", func(c *Config) { c.Storages, c.ConfigSyncs = broker.Addrs, broker.SyncAddrs })
		for _, ack := range release.Stored[v2.AckMessageRequest](t, from, "storage", "ack") {
			r.expect(v2.Code_OK)(r.AckMessage(r.ctx(), ack))
			want := release.Stored[v2.Message](t, from, "storage", "next-for-"+ack.GetGroup().GetName())
			req := &request{Group: ack.GetGroup(), MessageQueue: &v2.MessageQueue{Topic: ack.GetTopic()}, BatchSize: 32}
			var have []*v2.Message
			for _, m := range r.take(len(want), req) {
				attempt := &props{DeliveryAttempt: new(m.GetSystemProperties().GetDeliveryAttempt())}
				have = append(have, &v2.Message{Body: m.GetBody(), SystemProperties: attempt})
			}
			slices.SortFunc(have, func(a, b *v2.Message) int { return bytes.Compare(a.GetBody(), b.GetBody()) })
			release.Same(t, "messages for "+ack.GetGroup().GetName(), have, want)
		}
	})
}

// startReleased starts a broker group on the folders of a release's master and slave.
func startReleased(t *testing.T, from release.Release) *cluster.Cluster {
	t.Helper()
	dir := from.Folders(t, "storage")
	for name, node := range map[string]string{"slave": "n0", "master": "n1"} {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(dir, node)); err != nil {
			t.Fatal(err)
		}
	}
	broker, err := cluster.NewLauncher(scratch, dir).Start(t.Context(), 2, "maxMessageSize=2KiB")
	testkit.Must(t, err)
	t.Cleanup(func() { _ = broker.Close() })
	return broker
}
