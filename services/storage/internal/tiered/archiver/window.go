package archiver

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// A restore brings back the topics of its restore point, with the retentions of that time. So expiry obeys the table of
// each point in the window. The file of a table contains its version, so that two points of an epoch with the same file
// have no other table between them. A bisection therefore finds all tables by reading few points.

// No topic has these names. They stand for the topics without an entry in the table, and for all topics.
const unlistedTopics, allTopics = "", "*"

// restorePointRetentions is what a master has read of the restore points in the restore window.
type restorePointRetentions struct {
	lock syncx.Lock // is held during the requests
	// scannedPoints has the restore points whose retentions are in newestPointTimes.
	scannedPoints map[archive.Name]bool
	// newestPointTimes has for each retention of each topic the time of the newest restore point with it.
	newestPointTimes map[topicRetention]int64
}

type topicRetention struct {
	topic  string
	millis int64
}

// restoreWindowRetentions are the present retentions together with the retentions of the restore window.
type restoreWindowRetentions struct {
	*retentions
	// longerFormerMillis has only the topics that are deleted, or whose retention is shorter now.
	longerFormerMillis map[string]int64
}

// ofPack returns the longest retention among a pack's topics. A deleted topic keeps the one that the index records.
func (r restoreWindowRetentions) ofPack(p archive.Pack) (longest int64) {
	for topic, keep := range p.Topics {
		if present, ok := r.ofExistingTopic(topic); ok {
			keep = present
		}
		if r.allowsUnlistedTopics || rocketmq.IsInternalTopic(topic) {
			keep = max(keep, r.longerFormerMillis[unlistedTopics])
		}
		longest = max(longest, keep, r.longerFormerMillis[topic], r.longerFormerMillis[allTopics])
	}
	return longest
}

// nonDefault returns the retentions that differ from the present default.
func (r restoreWindowRetentions) nonDefault() map[string]int64 {
	all := maps.Clone(r.overrides)
	maps.Copy(all, r.longerFormerMillis)
	return all
}

// restoreWindowStart returns when the restore window begins. It uses the peers' clock if the local one is ahead.
func (s *session) restoreWindowStart() int64 {
	at := nowMillis()
	if s.opts.LatestPeerClock != nil {
		if peers := s.opts.LatestPeerClock(); !peers.IsZero() {
			at = min(at, peers.UnixMilli())
		}
	}
	return at - s.opts.RestoreWindow.Milliseconds()
}

// addWindowRetentions adds the retentions of the window's points, which are among the contents, to the present ones.
// After an error, the result keeps everything.
func (s *session) addWindowRetentions(
	ctx context.Context, present *retentions, c archive.Contents, h epochs.History,
) (restoreWindowRetentions, error) {
	w, result := &s.pointRetentions, restoreWindowRetentions{present, map[string]int64{}}
	everything := restoreWindowRetentions{present, map[string]int64{allTopics: archive.End}}
	if err := w.lock.Acquire(ctx); err != nil {
		return everything, err
	}
	defer w.lock.Release()
	known, unread, oldest := map[archive.Name]bool{}, map[epochs.Key][]archive.Name{}, archive.End
	for _, n := range c.PointsSince(h, s.restoreWindowStart()) {
		if oldest = min(oldest, n.Time); w.scannedPoints[n] {
			known[n] = true
		} else {
			unread[n.Epoch] = append(unread[n.Epoch], n)
		}
	}
	w.scannedPoints = known
	for _, points := range unread {
		slices.SortFunc(points, func(a, b archive.Name) int { return cmp.Compare(a.Time, b.Time) })
		if err := s.scanRetentions(ctx, points, map[archive.Name]uint64{}); err != nil {
			return everything, err
		}
	}
	for r, time := range w.newestPointTimes {
		if keep, exists := present.ofExistingTopic(r.topic); time < oldest {
			delete(w.newestPointTimes, r)
		} else if r.millis > keep || !exists && r.topic != unlistedTopics {
			result.longerFormerMillis[r.topic] = max(result.longerFormerMillis[r.topic], r.millis)
		}
	}
	return result, nil
}

// scanRetentions collects the retentions of consecutive restore points of one epoch. sums caches their checksums.
func (s *session) scanRetentions(ctx context.Context, points []archive.Name, sums map[archive.Name]uint64) (err error) {
	first, last := points[0], points[len(points)-1]
	for _, n := range []archive.Name{first, last} {
		if _, read := sums[n]; !read {
			if sums[n], err = s.readPointRetentions(ctx, n); err != nil {
				return err
			}
		}
	}
	if middle := len(points) / 2; len(points) > 2 && (sums[first] != sums[last] || sums[first] == 0) {
		if err := s.scanRetentions(ctx, points[:middle+1], sums); err != nil {
			return err
		}
		return s.scanRetentions(ctx, points[middle:], sums)
	}
	for _, n := range points {
		s.pointRetentions.scannedPoints[n] = true
	}
	return nil
}

// readPointRetentions records the retentions of a restore point, and returns a checksum of its topics. The checksum is
// 0 if no restore can use it.
func (s *session) readPointRetentions(ctx context.Context, n archive.Name) (uint64, error) {
	point, err := s.archive.ReadPoint(ctx, n)
	if errors.Is(err, object.ErrDamaged) || errors.Is(err, bucket.ErrNoObject) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	table := point.Tables[object.TopicsTable]
	topics, _ := object.ParseTopics(table) // No node starts with a table that cannot be read.
	r := s.retentionsOf(topics)
	r.defaultMillis = cmp.Or(point.Notes.Keep, r.defaultMillis)
	for _, topic := range append(slices.Collect(maps.Keys(topics)), unlistedTopics) {
		seen := topicRetention{topic, r.ofTopic(topic)}
		s.pointRetentions.newestPointTimes[seen] = max(s.pointRetentions.newestPointTimes[seen], n.Time)
	}
	return xxhash.Sum64(table) | 1, nil
}
