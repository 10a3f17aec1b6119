package core

import (
	"testing"
	"time"
)

func TestAPushConsumerKeepsItsMessagesAsLongAsInRocketMQ(t *testing.T) {
	if r := (Terms{Renew: true}).request(); !r.Renew || r.MinConsumeTimeout != 3*time.Hour {
		t.Errorf("the request is %+v", r)
	}
}

func TestAReceiveAsksAllBrokerGroupsIfAllHaveLatelyFailed(t *testing.T) {
	inLiteWorld(t, 2, func(w *liteWorld) {
		r := &receive{c: w.core, topic: w.topic}
		w.broker.RecordReceiveFailure()
		if got := len(r.sources("")); got != 2 {
			t.Errorf("it asks %d of 2 broker groups that answer", got)
		}
		w.setAway(true)
		if got := len(r.sources("")); got != 1 {
			t.Errorf("it asks %d broker groups that are down, want 1 for the error", got)
		}
	})
}
