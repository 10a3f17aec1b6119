package coordinator

import (
	"fmt"
	"testing"

	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
)

func TestARestoreKeepsSubscriptionsBeyondTheLimits(t *testing.T) {
	simulate(t, func(r *rig) {
		ld, err := r.c.requireLeader()
		r.must(err)
		s := newSession(r.c, ld, 1, nil, nil)
		s.usage.subscriptions.Add(maxCount)
		s.lite.inFlightTopicQuota.Add(maxCount)
		for i := range maxCount {
			s.groups[fmt.Sprint(i)] = nil
		}
		for _, topic := range []string{"T", inT("a")} {
			s.resumeSubscription(snapshot.Subscription{Group: "G", Topic: topic}, nil)
			r.check(s.groups["G"] != nil && s.groups["G"].subs[topic] != nil, "%s is dropped", topic)
		}
		r.check(s.usage.subscriptions.Load() == maxCount+1 && s.lite.inFlightTopicQuota.Load() == maxCount+1, "not counted")
	})
}
