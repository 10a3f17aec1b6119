package coordinator

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
)

// commitLite saves an offset of G past the coordinator, as a late commit or a peer does.
func (r *rig) commitLite(name string, offset int64) {
	_, err := r.tables.CommitOffsets(r.t.Context(), []table.Commit{{Topic: inT(name), Group: "G", Offset: offset}}, true)
	r.must(err)
}

func TestAnOffsetBeyondTheEndOfALiteTopicHidesNoMessage(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "busy", "gone", "read", "short")
		r.putLite("busy", 1)
		r.ack(r.expectLite("one", "busy0")...)
		pass(2 * saveInterval)
		r.putLite("read", 2)
		r.putLite("short", 1)
		for _, name := range []string{"busy", "gone", "read", "short"} {
			r.commitLite(name, 2)
		}
		pass(2 * saveInterval)
		r.putLite("gone", 3)
		r.expectLite("one", "busy0 gone0 gone1 gone2 short0")
	})
}

// catchingUp is a storage whose queues may lack messages of the log.
type catchingUp struct{ *rig }

func (c catchingUp) Below(context.Context, int64) (storage.Ends, bool, error) {
	return c.ends(math.MaxInt64), false, nil
}

func TestAnOffsetStaysThatIsOnlyAheadOfWhatIsKnown(t *testing.T) {
	for _, behind := range []string{"watch", "storage"} {
		simulate(t, func(r *rig) {
			if behind == "storage" {
				r.storage = catchingUp{r}
				r.restart(r.snapshot())
			}
			r.bind()
			r.putLite("a", 1)
			r.expectLite("one", "")
			if behind == "watch" {
				r.watching.Lock()
				r.watcher = nil
				r.watching.Unlock()
				r.putLite("a", 1)
			}
			r.commitLite("a", 2)
			pass(5 * time.Second)
			got := r.c.session.Load().savedLiteOffset("G", inT("a"))
			r.check(got == 2, "while the %s is behind, the offset has become %d", behind, got)
		})
	}
}

func TestARestoreKeepsSubscriptionsBeyondTheLimits(t *testing.T) {
	simulate(t, func(r *rig) {
		ld, err := r.c.leading()
		r.must(err)
		s := newSession(r.c, ld, 1, nil, nil)
		s.subscribed.Add(maxCount)
		s.liteOpen.Add(maxCount)
		for i := range maxCount {
			s.groups[fmt.Sprint(i)] = nil
		}
		for _, topic := range []string{"T", inT("a")} {
			s.resume(saved{group: "G", topic: topic}, nil)
			r.check(s.groups["G"] != nil && s.groups["G"].topics[topic] != nil, "%s is dropped", topic)
		}
		r.check(s.subscribed.Load() == maxCount+1 && s.liteOpen.Load() == maxCount+1, "they are not counted")
	})
}
