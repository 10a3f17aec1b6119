package coordinator

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite/expiry"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
)

// liteLives is a storage with these queues of lite topics. Their parent T is deleted.
type liteLives struct {
	expiry.Storage
	expiry.Deletions
	queues map[string]*storagev1.Queue
}

func (l liteLives) AllLiteQueues(context.Context) (map[string]*storagev1.Queue, error) {
	return l.queues, nil
}

func (l liteLives) IdleLiteQueues(context.Context, string, int64, int32, string) (all []*storagev1.Queue, _ string, _ error) {
	for topic := range l.queues {
		all = append(all, &storagev1.Queue{Topic: topic})
	}
	return all, "", nil
}

func (l liteLives) ExpireLite(_ context.Context, queues []*storagev1.Queue, expiries int64) (int64, error) {
	for _, q := range queues {
		delete(l.queues, q.GetTopic())
	}
	return expiries, nil
}

func (liteLives) IsTopicDeleted(topic string) bool { return topic == "T" }

func (r *rig) leaderWithLives(queues map[string]*storagev1.Queue) *leader {
	ld, err := r.c.requireLeader()
	r.must(err)
	lives := liteLives{queues: queues}
	e := &expiry.Expirer{Tables: r.tables, Storage: lives, Deletions: lives}
	ld.opts.LiteExpirer, r.c.opts.LiteExpirer = e, e
	return ld
}

func inT(name string) string { return rocketmq.LiteQueue("T", name) }

// commitLite saves an offset of G past the coordinator, as an import does.
func (r *rig) commitLite(name string, offset int64) {
	_, err := r.tables.CommitOffsets(r.t.Context(), []table.Commit{{Topic: inT(name), Group: "G", Offset: offset}}, true)
	r.must(err)
}

func TestASnapshotLosesTheEarlierLivesOfLiteTopics(t *testing.T) {
	const taken = 100
	all, kept := []string{"T", inT("same"), inT("gone"), inT("younger"), inT("shorter")}, []string{"T", inT("same")}
	for name, c := range map[string]struct {
		applied, removed int64 // expiries
		want             []string
	}{"no expiry": {0, 0, all}, "obeyed": {1, 0, kept}, "removed by retention": {0, 1, kept}} {
		simulate(t, func(r *rig) {
			ld := r.leaderWithLives(map[string]*storagev1.Queue{
				inT("same"):    {MaxQueueOffset: 3, CreatedTimestamp: taken},
				inT("younger"): {MaxQueueOffset: 3, CreatedTimestamp: taken + 1},
				inT("shorter"): {MaxQueueOffset: 2, CreatedTimestamp: taken},
			})
			r.begins[place{liteexpiry.Topic, 0}] = c.removed
			r.put(liteexpiry.Topic, 0, 1)
			r.must(r.tables.ExpireLite(r.ctx(), nil, c.applied))
			st := &snapshot.State{}
			for _, topic := range all {
				q := &queue{}
				q.SyncCommitted(1, 0, 3)
				st.Subscriptions = append(st.Subscriptions, snapshot.Subscription{
					Topic: topic, Queues: []snapshot.Queue{q.forSnapshot()},
				})
			}
			r.must(ld.dropExpiredLite(r.ctx(), st, taken))
			var got []string
			for _, x := range st.Subscriptions {
				got = append(got, x.Topic)
			}
			r.check(slices.Equal(got, c.want), "%s: %v are left", name, got)
		})
	}
}

// Get has one expiry, of the lite topic a.
func (liteLives) Get(context.Context, *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	m := &storagev1.Message{Body: liteexpiry.AppendQueueName(nil, inT("a"))}
	return &storagev1.GetResponse{NextQueueOffset: 1, Messages: []*storagev1.StoredMessage{{Message: m}}}, nil
}

func TestAnExpiryDuringAnImportRemovesTheImportedOffset(t *testing.T) {
	simulate(t, func(r *rig) {
		ld, applied := r.leaderWithLives(nil), make(chan bool, 1)
		r.must(r.c.WithExpiriesPaused(r.ctx(), func() error {
			go func() { applied <- ld.applyExpiries(r.ctx(), 1) }()
			synctest.Wait()
			r.commitLite("a", 3)
			return nil
		}))
		r.check(<-applied && ld.savedLiteOffset("G", inT("a")) == 0, "the offset of the earlier life is left")
	})
}

// idleLives is liteLives whose parent is not deleted.
type idleLives struct{ liteLives }

func (idleLives) IsTopicDeleted(string) bool { return false }

func (l idleLives) IdleLiteQueues(context.Context, string, int64, int32, string) ([]*storagev1.Queue, string, error) {
	return slices.Collect(maps.Values(l.queues)), "", nil
}

func (idleLives) IsGroupDeleted(string) bool { return false }

func TestAWildcardGroupWithoutMembersKeepsItsUnreadLiteTopics(t *testing.T) {
	for parent, want := range map[string][]string{"T": {inT("unread")}, "other": nil} {
		simulate(t, func(r *rig) {
			r.setTopic(func(c *entry.TopicConfig) {
				c.Attributes = map[string]string{rocketmq.AttributeLiteExpiration: "1"}
			})
			r.bind(rocketmq.AttributeLiteWildcard, "true", rocketmq.AttributeLiteParent, parent)
			queues := map[string]*storagev1.Queue{}
			for name, first := range map[string]int64{"unread": 0, "read": 0, "removed": 1} {
				r.putLite(name, 1)
				queues[inT(name)] = &storagev1.Queue{Topic: inT(name), MinQueueOffset: first, MaxQueueOffset: 1}
			}
			r.commitLite("read", 1)
			ld, err := r.c.requireLeader()
			r.must(err)
			lives := idleLives{liteLives{queues: queues}}
			e := &expiry.Expirer{Tables: r.tables, Storage: lives, Deletions: lives, MinuteLength: time.Minute}
			r.must(e.RunRound(r.ctx(), ld, false))
			got := slices.Sorted(maps.Keys(queues))
			r.check(slices.Equal(got, want), "with a group of %s, %v are left", parent, got)
		})
	}
}

func TestACreationFinishesTheDeletionOfAParent(t *testing.T) {
	simulate(t, func(r *rig) {
		queues := map[string]*storagev1.Queue{inT("a"): {}}
		r.leaderWithLives(queues)
		r.must(r.c.RemoveLeftoverLiteTopics(r.ctx(), "other"))
		r.check(len(queues) == 1, "a topic that is not deleted has lost a lite topic")
		r.must(r.c.RemoveLeftoverLiteTopics(r.ctx(), "T"))
		r.check(len(queues) == 0, "the lite topics %v are left", queues)
	})
}
