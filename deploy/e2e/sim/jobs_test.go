package sim

import (
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

func TestWorkersKeepTheirMessagesThroughLongJobs(t *testing.T) {
	onStage(t, "sync", world.Services, func(s *stage) {
		s.newEpisode(0).runJobs(s.t.Context(), s.world.Groups[0])
		for _, finding := range s.result.Failures {
			t.Error(finding)
		}
	})
}
