package follow

import (
	"log/slog"
	"strings"
	"testing"
)

func TestChangesThatALaterMasterLacksAreLogged(t *testing.T) {
	var log strings.Builder
	f := open(t, t.TempDir())
	f.o.Log = slog.New(slog.NewTextHandler(&log, nil))
	for _, step := range []struct {
		epoch, counter uint64
		undone         bool
	}{{1, 5, false}, {2, 6, false}, {2, 7, false}, {1, 6, false}, {3, 7, true}, {4, 3, true}} {
		log.Reset()
		if err := f.Take(export("x", step.epoch, step.counter)); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(log.String(), "undone") != step.undone {
			t.Errorf("%+v: the log has %q", step, log.String())
		}
	}
}
