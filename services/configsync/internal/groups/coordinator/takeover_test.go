package coordinator

import (
	"fmt"
	"testing"

	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
)

func TestARestoreKeepsSubscriptionsBeyondTheLimits(t *testing.T) {
	simulate(t, func(r *rig) {
		ld, err := r.c.leading()
		r.must(err)
		s := newSession(r.c, ld, 1, nil, nil)
		s.load.subscribed.Add(maxCount)
		s.lite.open.Add(maxCount)
		for i := range maxCount {
			s.groups[fmt.Sprint(i)] = nil
		}
		for _, topic := range []string{"T", inT("a")} {
			s.resume(snapshot.Subscription{Group: "G", Topic: topic}, nil)
			r.check(s.groups["G"] != nil && s.groups["G"].topics[topic] != nil, "%s is dropped", topic)
		}
		r.check(s.load.subscribed.Load() == maxCount+1 && s.lite.open.Load() == maxCount+1, "they are not counted")
	})
}
