package check

import (
	"context"
	"log/slog"
	"testing"
)

func TestAnOvertakenInspectionEntersNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		meanwhile func(*DamageList)
		want      int64
	}{
		"nothing":                {func(*DamageList) {}, 1},
		"a repair, or retention": {func(r *DamageList) { r.RemoveRepaired(0, 100) }, 0},
		"a truncation":           {func(r *DamageList) { r.BeginTruncation()() }, 0},
		"half a truncation":      {func(r *DamageList) { r.BeginTruncation() }, 0},
	} {
		registry, err := NewDamageList(nil)
		if err != nil {
			t.Fatal(err)
		}
		NewDamageInspector(registry, nil, slog.New(slog.DiscardHandler)).inspect(func(context.Context) (Finding, bool) {
			tc.meanwhile(registry)
			return Finding{Kind: BadRecord, Offset: 10, End: 20}, true
		})
		if got := registry.Summary().RecordCount; got != tc.want {
			t.Errorf("after %s: %d records, want %d", name, got, tc.want)
		}
	}
}
