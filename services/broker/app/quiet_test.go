package app

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestQuietStartLosesNoWarningThatStillHolds(t *testing.T) {
	const noMaster = "the broker group has no writable master"
	for level, want := range map[slog.Level]string{
		slog.LevelDebug: "a b b2 found damage | | later",
		slog.LevelInfo:  "damage | b2 | later",
		slog.LevelWarn:  "damage | b2 |",
		slog.LevelError: "| |",
	} {
		testkit.Bubble(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			q, out := &quietStart{}, &servicetest.Record{}
			onlyID := func(_ []string, a slog.Attr) slog.Attr { return map[string]slog.Attr{"id": a}[a.Key] }
			log := q.logger(ctx, slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: onlyID})))
			go q.run(ctx)
			a, b := log.With("broker", "a"), log.With("broker", "b")
			a.Warn(noMaster, "id", "a")
			b.Warn(noMaster, "id", "b")
			b.Warn(noMaster, "id", "b2")
			a.Info("master found", "id", "found")
			a.Warn("a record is damaged", "id", "damage")
			out.Write([]byte("|\n"))
			<-time.After(quietTime + time.Millisecond)
			out.Write([]byte("|\n"))
			b.Info("master found", "id", "later")
			if got := strings.Join(strings.Fields(strings.ReplaceAll(out.String(), "id=", "")), " "); got != want {
				t.Errorf("at %v: %q, want %q", level, got, want)
			}
		})
	}
}
