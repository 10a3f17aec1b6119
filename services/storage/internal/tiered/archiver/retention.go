package archiver

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

const (
	// retentionRefreshInterval is how often each node reads the topics. A deletion marker becomes due much later.
	retentionRefreshInterval = time.Hour
	// retentionsWait is the longest that a segment waits for the topics.
	retentionsWait = 3 * time.Second
)

// retentions say for how many milliseconds the archive keeps each topic. They do not change.
type retentions struct {
	// tableVersions identifies the topic table that was read. It is nil if that table may be outdated.
	tableVersions *TableVersions
	// topics has all topics that exist, and overrides has those whose retention is not defaultMillis.
	topics        map[string]time.Duration
	overrides     map[string]int64
	defaultMillis int64
	// allowsUnlistedTopics says that topics need no entry, so that none counts as deleted.
	allowsUnlistedTopics bool
}

func (a *Archiver) retentionsOf(topics map[string]time.Duration) *retentions {
	r := &retentions{topics: topics, overrides: map[string]int64{}, defaultMillis: math.MaxInt64}
	if a.opts.Retention != 0 {
		r.defaultMillis = a.opts.Retention.Milliseconds()
	}
	_, isSaved := a.opts.Tables.(FileTables)
	r.allowsUnlistedTopics = isSaved && topics != nil // Before the first table, any topic may have a longer retention.
	for name, keep := range topics {
		if keep == rocketmq.Forever {
			r.overrides[name] = math.MaxInt64
		} else if keep != 0 {
			r.overrides[name] = a.opts.toRealTime(keep).Milliseconds()
		}
	}
	return r
}

// ofTopic returns the retention that an index records for a topic.
func (r *retentions) ofTopic(topic string) int64 { return cmp.Or(r.overrides[topic], r.defaultMillis) }

// ofExistingTopic returns the retention of a topic, unless it has been deleted.
func (r *retentions) ofExistingTopic(topic string) (int64, bool) {
	_, exists := r.topics[topic]
	return r.ofTopic(topic), exists || r.allowsUnlistedTopics || rocketmq.IsInternalTopic(topic)
}

// shortestAndLongest returns the shortest and the longest retention.
func (r *retentions) shortestAndLongest() (shortest, longest int64) {
	all := append(slices.Collect(maps.Values(r.overrides)), r.defaultMillis)
	return slices.Min(all), slices.Max(all)
}

// readRetentions reads the topics of the config sync node, whether it leads or not.
func (s *session) readRetentions(ctx context.Context) (*retentions, error) {
	files, err := s.opts.Tables.Export(ctx, configsyncv1.Kind_KIND_TOPICS)
	if err != nil {
		return nil, errNoTables.Wrap(err)
	}
	topics, err := object.ParseTopics(files[object.TopicsTable])
	if err != nil {
		return nil, errNoTables.Wrap(err)
	}
	return s.retentionsOf(topics), nil
}

// leaderRetentions fails unless the tables are current. It reads the topics only if they have changed.
func (s *session) leaderRetentions(ctx context.Context) (*retentions, error) {
	ctx, cancel := context.WithTimeout(ctx, tablesTimeout)
	defer cancel()
	v, err := s.tableVersions(ctx)
	if err != nil {
		return nil, err
	}
	if r := s.retentions.Load(); r.tableVersions != nil && r.tableVersions.TopicsAndGroups[0] == v.TopicsAndGroups[0] &&
		r.tableVersions.ConfigSyncStartTime == v.ConfigSyncStartTime {
		return r, nil
	}
	r, err := s.readRetentions(ctx)
	if err != nil {
		return nil, err
	}
	// The config sync node must have been the leader during the export, without a restart.
	after, err := s.tableVersions(ctx)
	if err != nil || after.ConfigSyncStartTime != v.ConfigSyncStartTime {
		return nil, cmp.Or(err, errLogChanged)
	}
	if after.TopicsAndGroups[0] == v.TopicsAndGroups[0] {
		r.tableVersions = &v
	}
	s.retentions.Store(r)
	return r, nil
}

// bestEffortRetentions returns the newest retentions that can be had within a time, or else the last ones and false.
// They decide no deletion: an outdated time only puts a topic into a pack that stays longer than it needs.
func (s *session) bestEffortRetentions(ctx context.Context, wait time.Duration) (*retentions, bool) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if s.isMaster() {
		if r, err := s.leaderRetentions(ctx); err == nil {
			return r, true
		}
	}
	r, err := s.readRetentions(ctx)
	if err != nil {
		return s.retentions.Load(), false
	}
	s.retentions.Store(r)
	return r, true
}

// runRetentionRefresh keeps [Archiver.IsPastAllRetentions] current. The restorePointWriter reports failures.
func (s *session) runRetentionRefresh(ctx context.Context) {
	retry := backoff.Backoff{Min: s.opts.UploadInterval, Max: max(s.opts.UploadInterval, time.Minute)}
	for ctx.Err() == nil {
		if _, ok := s.bestEffortRetentions(ctx, tablesTimeout); ok {
			retry.Reset()
			backoff.Sleep(ctx, retentionRefreshInterval)
		} else {
			retry.Wait(ctx)
		}
	}
}

// retainedRange says that the packs and indexes which end in (From, To] are needed at least until the restore window
// begins at a given time.
type retainedRange struct {
	archive.Range
	untilMillis int64
}

// retainedRanges is a cache that spares each expiry pass the indexes between the shortest retention and the longest.
type retainedRanges struct {
	validForRetentions map[string]int64 // the retentions for which the ranges are valid
	all                []retainedRange  // sorted by their ends
}

// prune drops the ranges whose time is over, and all of them if the retentions have changed.
func (r *retainedRanges) prune(own map[string]int64, now int64) {
	if !maps.Equal(r.validForRetentions, own) {
		*r = retainedRanges{validForRetentions: own}
	}
	r.all = slices.DeleteFunc(r.all, func(x retainedRange) bool { return x.untilMillis <= now })
}

func (r *retainedRanges) indexAfter(offset int64) int {
	i, _ := slices.BinarySearchFunc(r.all, offset, func(x retainedRange, offset int64) int {
		return cmp.Or(cmp.Compare(x.To, offset), -1)
	})
	return i
}

// firstUnretained returns the first offset, from a given one on, right after which objects may be unneeded.
func (r *retainedRanges) firstUnretained(offset int64) int64 {
	for i := r.indexAfter(offset); i < len(r.all) && r.all[i].From <= offset; i++ {
		offset = r.all[i].To
	}
	return offset
}

// addListing adds the retained ranges of a listing, which has all segments that end within a range.
func (r *retainedRanges) addListing(c archive.Contents, ends archive.Range, now int64) {
	due := map[archive.Name]int64{} // An index without packs, and a pack without an index, are due.
	listed := map[archive.Name]bool{}
	for _, n := range c.Names {
		listed[n] = true
	}
	for index, packs := range c.Packs {
		for _, p := range packs {
			if listed[p.Name] {
				due[p.Name] = p.Newest + min(p.Topics[""], math.MaxInt64-max(p.Newest, 0))
				due[index] = math.MaxInt64
			}
		}
	}
	until := map[int64]int64{}
	for _, n := range c.Names {
		if at, seen := until[n.To]; (n.Kind == archive.KindPack || n.Kind == archive.KindIndex) && (!seen || due[n] < at) {
			until[n.To] = due[n]
		}
	}
	sorted := slices.Sorted(maps.Keys(until))
	for i, to := range sorted {
		x := retainedRange{archive.Range{From: ends.From, To: to}, until[to]}
		if ends.From = to; i == len(sorted)-1 {
			x.To = ends.To
		}
		if to <= ends.To && x.untilMillis > now && r.firstUnretained(x.From) < x.To {
			r.all = slices.Insert(r.all, r.indexAfter(x.To), x)
		}
	}
}
