package service

import (
	"math"
	"runtime/debug"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/telemetry"
)

func TestPartsShareTheBudgetsOfTheProcess(t *testing.T) {
	tel := &telemetry.Telemetry{Logger: telemetry.NewLogger(&telemetry.Config{})}
	env := &Env{Telemetry: tel, Budget: 10 * time.Second}
	part := env.Part("storage", 3)
	if got := part.ActorBudget(); got != 3*time.Second {
		t.Errorf("a part has %v to stop, and all three %v", got, env.ActorBudget())
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for limit, want := range map[int64]int64{8 << 30: 4 << 30, math.MaxInt64: math.MaxInt64} {
		debug.SetMemoryLimit(limit)
		if env.MemoryLimit() != limit || part.MemoryLimit() != want {
			t.Errorf("of %d bytes the process has %d, and a part %d", limit, env.MemoryLimit(), part.MemoryLimit())
		}
	}
}
