package offset

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestWhichGroupsGetASeries(t *testing.T) {
	type group struct{ rank, lag int64 }
	healthy, stopped, abandoned := group{groupmeta.RankInUse, 0}, group{2000, 1}, group{1000, 9000}
	drained := group{3000, 0}
	for _, c := range []struct{ given, want map[group]int }{
		{map[group]int{abandoned: 1100, healthy: 5, stopped: 1}, map[group]int{abandoned: 994, healthy: 5, stopped: 1}},
		{
			map[group]int{abandoned: 1100, healthy: 1100, stopped: 1},
			map[group]int{abandoned: 99, healthy: 900, stopped: 1},
		},
		{map[group]int{drained: 1100, healthy: 1100}, map[group]int{healthy: 1000}},
		{map[group]int{drained: 1100, stopped: 1}, map[group]int{drained: 999, stopped: 1}},
	} {
		var all []group
		for g, n := range c.given {
			all = append(all, slices.Repeat([]group{g}, n)...)
		}
		for _, g := range chooseSeries(all, func(g group) (int64, [2]int64) { return g.rank, [2]int64{g.lag} }) {
			c.want[g]--
		}
		for g, missing := range c.want {
			if missing != 0 {
				t.Errorf("of %v, %+v lacks %d series", c.given, g, missing)
			}
		}
	}
}

func TestRetryTopicKeysAreSortedFromAnyKeyOn(t *testing.T) {
	w, s := newLiteWorld(t, false)
	topics, groups := table.New(entry.Topics).Edit(1, 1), table.New(entry.Groups).Edit(1, 1)
	var keys []string
	for _, name := range []string{"a", "a-", "a-1", "a1", "a12", "a1b", "a_", "ab", "b"} {
		testkit.Must(t, topics.Put(entry.NewTopic(rocketmq.RetryPrefix+name)))
		testkit.Must(t, topics.Put(entry.NewTopic(rocketmq.RetryPrefix+name+"_topic")))
		testkit.Must(t, groups.Put(entry.NewGroup(name)))
		keys = append(keys, entry.OffsetKey(rocketmq.RetryPrefix+name, name))
	}
	w.tables[entry.Topics], _ = topics.Finish()
	w.tables[entry.Groups], _ = groups.Finish()
	slices.Sort(keys)
	for _, key := range keys {
		for length := range len(key) + 2 {
			from := (key + "x")[:length]
			first, _ := slices.BinarySearch(keys, from)
			if got := slices.Collect(s.retryTopicKeys(from, "")); !slices.Equal(got, keys[first:]) {
				t.Errorf("from %q: %q, want %q", from, got, keys[first:])
			}
		}
	}
}
