package requests

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

func TestAnOutageThatNoClientSeesIsNoWarning(t *testing.T) {
	damage := errdefs.New(errdefs.DataLoss, "BAD_RECORD", "a record is damaged")
	for err, want := range map[error]string{coordinator.ErrOtherLog: "level=INFO", damage: "level=WARN"} {
		var logged strings.Builder
		log := slog.New(slog.NewTextHandler(&logged, nil))
		e := &Env{Log: log, Core: &core.Core{}, Transport: new(transport.Server)}
		if e.LogFailure("PULL_MESSAGE", err); !strings.Contains(logged.String(), want) {
			t.Errorf("logged %q, want %s", logged.String(), want)
		}
	}
}
