package steady

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// echo is a client that confirms each message, and consumes it in the group "g" alone.
var echo = []string{"sh", "-c", `while read -r _ stream number _; do
	now=$(date +%s%3N)
	printf '%s\n' "$now echo sent - $stream $number" "$now echo consumed g $stream $number" >>"$1"
done`}

func TestALoadFindsAnIdleGroupAndAnEndedClient(t *testing.T) {
	ctx, load := t.Context(), NewLoad(t.TempDir(), "history")
	defer load.Stop()
	group := judge.ConsumerGroup{Name: "g", Topic: "fifo", Ordered: true}
	c := load.Start(ctx, "echo", echo, "address", group)
	load.Restart(ctx, c)
	load.Feed(ctx, c, 10*time.Millisecond, "fifo", "normal")
	load.AwaitSends(ctx, time.Minute, 2)
	if found := load.Audit(ctx, time.Minute, group); len(found) > 0 {
		t.Errorf("the group that consumes has the findings %v", found)
	}
	if found := load.Audit(ctx, 0, judge.ConsumerGroup{Name: "idle", Topic: "normal"}); len(found) == 0 {
		t.Error("the idle group has no finding")
	}
	if err := must.Try(func() { load.AwaitSends(ctx, 0, 3) }); !strings.Contains(fmt.Sprint(err), "of 3 producers") {
		t.Errorf("a producer that does not send gives %v", err)
	}
	c.Kill()
	if err := must.Try(load.Check); !strings.Contains(fmt.Sprint(err), "echo has ended") {
		t.Errorf("a client that has ended gives %v", err)
	}
}

func TestEachEventIsReadOnce(t *testing.T) {
	h, m := NewHistory(filepath.Join(t.TempDir(), "history")), judge.Nth("normal-go", 7)
	for range 2 {
		must.Do(h.Note("sent", "-", Identify([]byte(Body(m, "good", time.Second, 3)))))
		h.Read()
	}
	if !slices.Equal(h.Sent, []judge.Numbered{m, m}) {
		t.Errorf("the confirmed messages are %v", h.Sent)
	}
}
