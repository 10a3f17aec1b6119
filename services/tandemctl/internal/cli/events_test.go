package cli

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestEventsListsWhatAnOperatorHasDone(t *testing.T) {
	t.Parallel()
	s := securedStage(t, programtest.BinDir(t, "broker"))
	node, root := s.groups[0].Addrs[0], " --key-file "+s.groups[0].KeyFile()
	s.run("demote --yes "+node+root, exitOK)
	s.run("promote --yes "+node+root, exitOK)
	s.soon("events --since 1h"+root, "promotion", node+" was promoted at an operator's command.", "became the master")

	newest := s.run("events --max 1 --kind start,promotion -o json"+root, exitOK, "EVENT_KIND_PROMOTION", `"pause":"`)
	if strings.Count(newest.out, "\n") != 1 || !strings.Contains(newest.err, "older events") {
		t.Errorf("--max 1 prints %s%s", newest.out, newest.err)
	}
	s.lacks(s.run("events --max 0 --kind start"+root, exitOK, "became the master"), "was promoted", "older events")
	s.run("events --until 1h"+root, exitOK, "no event matches")
	s.run("events --kind elections"+root, exitUsage, "site-switch")
	s.run("events --max -1"+root, exitUsage, "--max")
	s.run("events --since yesterday"+root, exitUsage, "--since")
	s.run("events", exitFailed, "credentials")
}
