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
	// retentionsEvery is how often each node reads the topics. It is well below the age at which a mark is ripe.
	retentionsEvery = time.Hour
	// retentionsWait is the longest that a segment waits for the topics.
	retentionsWait = 3 * time.Second
)

// retentions say for how many milliseconds the archive keeps each topic. They do not change.
type retentions struct {
	// of has the versions of a current table, and is nil for one that may be outdated.
	of *Versions
	// topics has all that exist, and own those with a time other than usual.
	topics map[string]time.Duration
	own    map[string]int64
	usual  int64
	// unlisted says that topics need no entry, so that none counts as deleted.
	unlisted bool
}

func (a *Archiver) retentionsOf(topics map[string]time.Duration) *retentions {
	r := &retentions{topics: topics, own: map[string]int64{}, usual: math.MaxInt64}
	if a.o.Keep != 0 {
		r.usual = a.o.Keep.Milliseconds()
	}
	_, isSaved := a.o.Tables.(Saved)
	r.unlisted = isSaved && topics != nil // Before the first table, any topic may have a longer retention.
	for name, keep := range topics {
		if keep == rocketmq.Forever {
			r.own[name] = math.MaxInt64
		} else if keep != 0 {
			r.own[name] = a.o.scaled(keep).Milliseconds()
		}
	}
	return r
}

// noted returns the retention that an index notes for a topic.
func (r *retentions) noted(topic string) int64 { return cmp.Or(r.own[topic], r.usual) }

// present returns the retention of a topic, unless it has been deleted.
func (r *retentions) present(topic string) (int64, bool) {
	_, exists := r.topics[topic]
	return r.noted(topic), exists || r.unlisted || rocketmq.IsInternalTopic(topic)
}

// bounds returns the shortest and the longest retention.
func (r *retentions) bounds() (shortest, longest int64) {
	all := append(slices.Collect(maps.Values(r.own)), r.usual)
	return slices.Min(all), slices.Max(all)
}

// readRetentions reads the topics of the config sync node, whether it leads or not.
func (s *session) readRetentions(ctx context.Context) (*retentions, error) {
	files, err := s.o.Tables.Export(ctx, configsyncv1.Kind_KIND_TOPICS)
	if err != nil {
		return nil, errNoTables.Wrap(err)
	}
	topics, err := object.ParseTopics(files[object.TopicsTable])
	if err != nil {
		return nil, errNoTables.Wrap(err)
	}
	return s.retentionsOf(topics), nil
}

// currentRetentions fails unless the tables are current. It reads the topics only if they have changed.
func (s *session) currentRetentions(ctx context.Context) (*retentions, error) {
	ctx, cancel := context.WithTimeout(ctx, tablesTimeout)
	defer cancel()
	v, err := s.tableVersions(ctx)
	if err != nil {
		return nil, err
	}
	if r := s.retentions.Load(); r.of != nil && r.of.Names[0] == v.Names[0] && r.of.Process == v.Process {
		return r, nil
	}
	r, err := s.readRetentions(ctx)
	if err != nil {
		return nil, err
	}
	// The node must have led, and without a restart, during the export.
	after, err := s.tableVersions(ctx)
	if err != nil || after.Process != v.Process {
		return nil, cmp.Or(err, errChanged)
	}
	if after.Names[0] == v.Names[0] {
		r.of = &v
	}
	s.retentions.Store(r)
	return r, nil
}

// likelyRetentions returns the newest retentions that can be had within a time, or else the last ones and false. They
// decide no deletion: an outdated time only puts a topic into a pack that stays longer than it needs.
func (s *session) likelyRetentions(ctx context.Context, wait time.Duration) (*retentions, bool) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if s.master() {
		if r, err := s.currentRetentions(ctx); err == nil {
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

// followRetentions keeps [Archiver.HasExpired] current until ctx ends. The task of the points reports a missing table.
func (s *session) followRetentions(ctx context.Context) {
	retry := backoff.Backoff{Min: s.o.Interval, Max: max(s.o.Interval, time.Minute)}
	for ctx.Err() == nil {
		if _, ok := s.likelyRetentions(ctx, tablesTimeout); ok {
			retry.Reset()
			backoff.Sleep(ctx, retentionsEvery)
		} else {
			retry.Wait(ctx)
		}
	}
}

// rest says that no pack or index that ends after From, and not after To, becomes unneeded before the restore
// window begins at a time.
type rest struct {
	archive.Range
	until int64
}

// rests spare expiry from reading, in each pass, the indexes between the shortest retention and the longest.
type rests struct {
	own map[string]int64 // the retentions for which they hold
	all []rest           // sorted by their ends
}

// renew drops the rests that are over, and all of them if the retentions have changed.
func (r *rests) renew(own map[string]int64, now int64) {
	if !maps.Equal(r.own, own) {
		*r = rests{own: own}
	}
	r.all = slices.DeleteFunc(r.all, func(x rest) bool { return x.until <= now })
}

func (r *rests) after(offset int64) int {
	i, _ := slices.BinarySearchFunc(r.all, offset, func(x rest, offset int64) int {
		return cmp.Or(cmp.Compare(x.To, offset), -1)
	})
	return i
}

// skip returns the first offset, from a given one on, right after which objects may be unneeded.
func (r *rests) skip(offset int64) int64 {
	for i := r.after(offset); i < len(r.all) && r.all[i].From <= offset; i++ {
		offset = r.all[i].To
	}
	return offset
}

// learn adds the rests of a listing, which has all segments that end within a range.
func (r *rests) learn(c archive.Contents, ends archive.Range, now int64) {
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
		x := rest{archive.Range{From: ends.From, To: to}, until[to]}
		if ends.From = to; i == len(sorted)-1 {
			x.To = ends.To
		}
		if to <= ends.To && x.until > now && r.skip(x.From) < x.To {
			r.all = slices.Insert(r.all, r.after(x.To), x)
		}
	}
}
