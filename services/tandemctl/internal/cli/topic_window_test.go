package cli

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
)

func TestDedupWindow(t *testing.T) {
	g := configtest.Start(t, 1)
	const fifo, normal = "message.type=FIFO", "message.type=NORMAL"
	for _, step := range []struct {
		line             string
		code             int
		attributes, says string
	}{
		{"create t --dedup-window 1m --attribute " + fifo, exitOK, "dedup.window=1m " + fifo, "enforced only for"},
		{"update t --dedup-window 2m", exitOK, "dedup.window=2m " + fifo, ""},
		{"update t --perm r", exitOK, "dedup.window=2m " + fifo, ""},
		{"update t --dedup-window 0", exitOK, fifo, ""},
		{"update t --dedup-window 0s", exitOK, fifo, ""},
		{"update t --dedup-window 1m --attribute dedup.window=60s", exitOK, "dedup.window=1m " + fifo, "is kept"},
		{"update t --attribute " + normal, exitOK, normal, "removed the deduplication window: tandemctl topic update t " +
			"--dedup-window 1m sets it again"},
		{"update t --dedup-window 3m --perm rw", exitOK, "dedup.window=3m " + normal, ""},
		{"update t --dedup-window 0 --attribute " + normal, exitOK, normal, ""},
		{"update t --dedup-window 0d5m", exitOK, "dedup.window=5m0s " + normal, ""},
		{"update t --dedup-window 0", exitOK, normal, ""},
		{"update new --dedup-window 1h --create", exitOK, "dedup.window=1h", ""},
		{"update new --attribute dedup.window=0", exitOK, "dedup.window=0", ""},
		{"update new --type fifo", exitOK, "dedup.window=0 " + fifo, ""},
		{"update new --type NORMAL --dedup-window 1m", exitOK, "dedup.window=1m " + normal, ""},
		{"get new", exitOK, "dedup.window=1m " + normal, ""},
		{"create u --type ordered", exitUsage, "", "is not one of NORMAL, FIFO"},
		{"create u --type FIFO --attribute " + normal, exitUsage, "", "contradicts --attribute"},
		{"create plain --dedup-window 0", exitOK, "-", ""},
		{"update missing --dedup-window 1m", exitFailed, "", "there is none of that name"},
		{"update t --dedup-window 1m --if-etag 1", exitFailed, "", `the topic "t" was changed`},
		{"update t --dedup-window 1m --attribute dedup.window=2m", exitUsage, "", "contradicts --attribute"},
		{"update t --dedup-window 0 --attribute dedup.window=x", exitUsage, "", "contradicts --attribute"},
		{"update t --dedup-window 120", exitUsage, "", `--dedup-window: dedup.window="120" is no duration`},
		{"update t --dedup-window=", exitUsage, "", "is no duration"},
		{"create u --dedup-window 2h", exitUsage, "", "is out of range -> write a duration from 1s to 1h"},
	} {
		r := configCtl(t, g, "", strings.Fields("topic "+step.line)...)
		said := strings.ReplaceAll(strings.Join(strings.Fields(r.err), " "), "`", "")
		if r.code != step.code || !strings.Contains(said, step.says) || step.says == "" && said != "" ||
			step.code == exitOK && !strings.HasSuffix(r.out, "  "+step.attributes+"\n") {
			t.Errorf("%s: %+v", step.line, r)
		}
	}
}

// TestDedupWindowKeepsAConcurrentChange: another change comes between the read and the write.
func TestDedupWindowKeepsAConcurrentChange(t *testing.T) {
	for before, other := range map[string]string{"UpdateTopic": "update", "CreateTopic": "create"} {
		g := configtest.Start(t, 1)
		if other == "update" {
			configCtl(t, g, "", "topic", "create", "t", "--attribute", "owner=a")
		}
		var overtaken atomic.Bool
		g.BeforeCall(func(_ *configtest.Node, method string) error {
			if strings.HasSuffix(method, before) && !overtaken.Swap(true) {
				configCtl(t, g, "", "topic", other, "t", "--attribute", "owner=b")
			}
			return nil
		})
		r := configCtl(t, g, "", "topic", "update", "t", "--dedup-window", "2m", "--create")
		if r.code != exitOK || !strings.HasSuffix(r.out, " dedup.window=2m owner=b\n") {
			t.Errorf("%s: %+v", before, r)
		}
	}
}

// windowsInTwoGroups is a step of TestTwoBrokerGroups.
func windowsInTwoGroups(s *stage) {
	const advice = "a duplicate that goes to another broker group"
	s.lacks(s.run("topic create paid --dedup-window 1m --attribute owner=a --broker broker-a", exitOK), advice)
	s.run("topic update paid --dedup-window 2m --create", exitOK, advice,
		"broker-a paid 16 16 rw SINGLE_TAG no dedup.window=2m owner=a",
		"broker-b paid 16 16 rw SINGLE_TAG no dedup.window=2m owner=a")
	s.run("topic update paid --attribute owner=b --broker broker-b", exitOK, "the deduplication window in broker-b")
	s.run("topic update paid --dedup-window 3m --broker broker-b", exitOK, advice)
	s.run("topic update paid --dedup-window 4m", exitOK, advice, "dedup.window=4m owner=a", "dedup.window=4m owner=b")
	const put = "put --broker broker-a --topic paid --property DEDUP_KEY=order-7 x"
	// Only the master has the line about required slaves.
	s.soon("status --addr "+s.groups[0].Addrs[0], "required 1 dedup: 1 topic with a window of up to 4m0s")
	s.lacks(s.run(put, exitOK, "PUT_OK"), "duplicate")
	s.run(put, exitOK, "PUT_OK", "duplicate: not stored again")
	s.run(put+" -o json", exitOK, `"repeat":true`)
	s.lacks(s.run("topic update paid --dedup-window 0", exitOK, "no owner=a", "no owner=b"), advice)
	s.run("topic delete paid --yes", exitOK)
}
