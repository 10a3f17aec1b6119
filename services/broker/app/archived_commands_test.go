package app

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestCommandsNameWhatOnlyTheArchiveHas(t *testing.T) {
	t.Parallel()
	ctl := filepath.Join(programtest.BinDir(t, "tandemctl"), "tandemctl")
	r, mount := startArchived(t)
	mount()
	says := func(line, want string) {
		t.Helper()
		args := append(strings.Fields(line), "--addr", r.cfg.Storage.Advertise)
		out, err := exec.CommandContext(t.Context(), ctl, args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%s does not say %q: %v\n%s", line, want, err, out)
		}
	}
	says("topic create %DLQ%billing --queues 1", "")
	says("put --topic %DLQ%billing dead", "")
	filler := &client.Message{Topic: "filler", QueueId: new(int32(0)), Body: bytes.Repeat([]byte("x"), 200<<10)}
	for range 16 {
		_, err := r.storage.Producer(client.ProducerOptions{}).Put(r.bounded(), filler)
		r.must(err)
	}
	testkit.Eventually(t, "the removal of the dead letter", func() bool {
		qs, err := r.storage.Reader().Queues(r.bounded(), "%DLQ%billing")
		return err == nil && len(qs) == 1 && qs[0].GetArchived() == 1
	})
	for _, command := range []string{"list", "export", "resend"} {
		says("dlq "+command+" --group billing --all", "on the nodes' disks\nthe archive has 1 older dead letter")
	}
	says("dlq list", "ARCHIVED")
	says("group describe billing", "only the archive has: 1")
	says("archive give-up", "nothing is given up")

	packs, err := filepath.Glob(filepath.Join(r.cfg.Storage.Archive.URL, "*/*/*/v1/pack/*"))
	r.must(err)
	r.must(os.Remove(packs[0]))
	says("archive give-up --dry-run", "would give up: the messages that the archive lacks")
	says("archive give-up --yes", "given up: the messages that the archive lacks")
	says("archive give-up", "nothing is given up")
}
