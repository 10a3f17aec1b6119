package offset

import (
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestADroppedTopicHasNeitherLagNorAnAge(t *testing.T) {
	row := &configsyncv1.Lag{Offset: 8, MaxOffset: 108, Lag: 100, Removed: 3, Unsubscribed: true}
	sum := sumLags("G", "T", []*configsyncv1.Lag{row})
	if sum.messageCounts[lagCount] != 0 || sum.messageCounts[removedCount] != 0 || len(sum.oldestPositions) > 0 {
		t.Errorf("%+v", sum)
	}
}
