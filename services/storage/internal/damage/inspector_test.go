package damage

import (
	"context"
	"log/slog"
	"testing"

	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

func TestAnOvertakenInspectionEntersNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		meanwhile func(*Registry)
		want      int64
	}{
		"nothing":                {func(*Registry) {}, 1},
		"a repair, or retention": {func(r *Registry) { r.Repaired(0, 100) }, 0},
		"a truncation":           {func(r *Registry) { r.BeginTruncation()() }, 0},
		"half a truncation":      {func(r *Registry) { r.BeginTruncation() }, 0},
	} {
		registry, err := NewRegistry(nil)
		if err != nil {
			t.Fatal(err)
		}
		NewInspector(registry, nil, slog.New(slog.DiscardHandler)).inspect(func(context.Context) (check.Finding, bool) {
			tc.meanwhile(registry)
			return check.Finding{Kind: check.BadRecord, Offset: 10, End: 20}, true
		})
		if got := registry.Known().Records; got != tc.want {
			t.Errorf("after %s: %d records, want %d", name, got, tc.want)
		}
	}
}
