package coordinator

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"log/slog"
	"maps"
	"math"
	"strings"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/packed"
	"github.com/tandemlog/tandem/services/internal/position"
)

const (
	// lostProxyTime is for how long a proxy may still serve pulls after its stream has ended.
	lostProxyTime = 10 * time.Second
	// readableWait bounds the wait of a check for the last messages of the previous epoch.
	readableWait = time.Second
	// reachesPrefix begins the row of a snapshot that has the reaches. No name of a group begins with it.
	reachesPrefix = "#"
)

// reaches remembers how far the log has led each group, and each broadcasting puller, in each queue. The zero value is
// empty.
type reaches struct {
	notes[hash, reach]

	// proxies has the last sign of life of each proxy at which a reach may be position.Reading. The lock of the notes
	// guards it.
	proxies map[uint64]time.Time
	// returning has the groups of which a member has come from an unknown log within position.AwayTime, and when it did.
	// The same lock guards it. Each of these groups has a reach, which bounds their number.
	returning map[string]time.Time
}

type reach struct {
	position.Reach
	changed int64 // the day of its last change, counted from 1970
}

func (x reach) append(b []byte) []byte {
	b = binary.AppendUvarint(append(binary.AppendVarint(b, x.changed), byte(x.State)), x.History)
	return binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, x.From), x.Next), x.LostAt)
}

func (reach) read(r *packed.Reader) reach {
	return reach{changed: r.Varint(), Reach: position.Reach{
		State: position.ReachState(r.Uvarint(uint64(position.Lost))), History: r.Uvarint(math.MaxUint64),
		From: r.Varint(), Next: r.Varint(), LostAt: r.Varint(),
	}}
}

// appendRow appends the changes as a row that release 5 takes for a lite group without members, and so leaves out of
// its own snapshots. That is right, as it would not keep them up to date.
func (rs *reaches) appendRow(b []byte, isBase bool) []byte {
	const noChanges = "\x00\x00"
	changes := rs.save(nil, isBase)
	if string(changes) == noChanges {
		return b
	}
	return appendLiteRow(b, liteInGroup, reachesPrefix+base64.RawStdEncoding.EncodeToString(changes))
}

// applyRow applies the text of a row that appendRow has written.
func (rs *reaches) applyRow(text string) error {
	changes, err := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(text, reachesPrefix))
	if err != nil {
		return err
	}
	r := packed.NewReader(changes, false)
	rs.read(r)
	return r.Err()
}

// update replaces a reach by what next returns, and reports whether that has changed it.
func (rs *reaches) update(key hash, next func(position.Reach) position.Reach) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	old, known := rs.all[key]
	r := next(old.Reach)
	switch {
	case r == old.Reach:
		return false
	case r.State == position.Untracked:
		rs.remove(key)
		return true
	case !known:
		rs.makeRoom(maxReaders, func(x reach) int64 { return x.changed })
	}
	rs.put(key, reach{r, today()})
	if rs.proxies == nil {
		rs.proxies = map[uint64]time.Time{}
	}
	rs.proxies[r.By.Proxy] = time.Now()
	return true
}

// noteReturn notes that a member of a group has come from an unknown log, and reports whether it is the first one.
func (rs *reaches) noteReturn(group string) (isFirst bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.returning == nil {
		rs.returning = map[string]time.Time{}
	}
	maps.DeleteFunc(rs.returning, func(_ string, at time.Time) bool { return time.Since(at) >= position.AwayTime })
	isFirst = rs.returning[group].IsZero()
	rs.returning[group] = time.Now()
	return isFirst
}

func (rs *reaches) isReturning(group string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return time.Since(rs.returning[group]) < position.AwayTime
}

// join adds what a stand-in has noted.
func (rs *reaches) join(others map[hash]reach) {
	for key, other := range others {
		rs.update(key, func(r position.Reach) position.Reach { return r.Join(other.Reach) })
	}
}

// loseSilent ends the reaches at the proxies that have been without a stream for lostProxyTime.
func (rs *reaches) loseSilent(connected map[uint64]bool, logEnd int64) (changed bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for proxy, seen := range rs.proxies {
		if connected[proxy] {
			rs.proxies[proxy] = time.Now()
		} else if time.Since(seen) > lostProxyTime {
			changed = rs.lose(proxy, logEnd) || changed
		}
	}
	return changed
}

// lose ends the reaches at a proxy, or with 0 the reaches from a snapshot. It needs the lock.
func (rs *reaches) lose(proxy uint64, logEnd int64) (changed bool) {
	delete(rs.proxies, proxy)
	for key, x := range rs.all {
		if x.State == position.Reading && x.By.Proxy == proxy {
			rs.put(key, reach{x.Lose(logEnd), x.changed})
			changed = true
		}
	}
	return changed
}

// connectedProxies returns the numbers of the proxies that have a stream.
func (ps *pullers) connectedProxies() map[uint64]bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	all := map[uint64]bool{}
	for r := range ps.relays {
		all[r.proxy] = r.proxy != 0
	}
	return all
}

// loseInheritedReaches ends the reaches that were Reading in a snapshot. A puller that is still connected is checked
// again before it reads in a new epoch, and that renews its reach.
func (s *session) loseInheritedReaches(ctx context.Context, from *snapshot) error {
	if len(s.reaches.all) == 0 || !s.server.keepsOrder() { // Pullers may read on at a master that a stand-in has lost.
		return nil
	}
	logEnd := s.lineage.Last().Start
	if from.lineage.Last() == s.lineage.Last() {
		log, err := s.o.Storage.Log(ctx)
		if err != nil {
			return err
		}
		logEnd = max(log.Written, log.Readable)
	}
	s.reaches.mu.Lock()
	defer s.reaches.mu.Unlock()
	s.reaches.lose(0, logEnd)
	return nil
}

// endAtLoss returns the end that a queue had at an offset of the log. A new master shows the last messages before its
// epoch only after a moment, so an end below the offset that a puller wants is asked for again.
func (s *session) endAtLoss(ctx context.Context, q groupQueue, logEnd, wanted int64) (int64, error) {
	if logEnd <= 0 { // To List, 0 means the complete log.
		return 0, nil
	}
	ends, err := s.o.Storage.List(ctx, q.topic, logEnd)
	final, deadline := !s.server.keepsOrder(), time.Now().Add(readableWait)
	for err == nil && !final && ends.Max(q.topic, q.id) < wanted && time.Now().Before(deadline) {
		if ends, final, err = s.o.Storage.Below(ctx, logEnd); !final && !backoff.Sleep(ctx, askAgain) {
			return 0, ctx.Err()
		}
	}
	return ends.Max(q.topic, q.id), err // It is too low while the archive cannot be read, which only repeats messages.
}

// sweepReaches notices lost proxies, and whether the standby follows.
func (s *session) sweepReaches() {
	role := s.o.StorageRole()
	if !role.OtherSiteAway {
		s.standbySeen.Store(time.Now().UnixMilli())
	}
	if s.server.keepsOrder() && s.reaches.loseSilent(s.pullers.connectedProxies(), role.Readable) {
		s.dirty.Store(true)
	}
}

func (s *session) updateReach(q groupQueue, broadcaster string, next func(position.Reach) position.Reach) {
	if s.reaches.update(readerKey(q, broadcaster), next) {
		s.dirty.Store(true)
	}
}

// takeProgress takes the report of a proxy.
func (s *session) takeProgress(report *configsyncv1.PullerProgress) {
	for _, m := range report.GetQueues() {
		if p := position.ProgressOf(m); p.History == s.history.ID {
			q := groupQueue{m.GetGroup(), m.GetQueue().GetTopic(), m.GetQueue().GetQueueId()}
			s.updateReach(q, p.Broadcaster, func(r position.Reach) position.Reach { return r.Advance(p) })
		}
	}
}

// noteReach notes what a verdict means for the reach of a puller.
func (s *session) noteReach(q groupQueue, now position.Situation, claim position.Claim, verdict position.Verdict) {
	if now.RevealsOtherLog(claim) && s.reaches.noteReturn(q.group) {
		s.o.Log.Info("a consumer brings an offset that this log has not given it, and goes back to its group's offset",
			slog.String("group", q.group), slog.String("topic", q.topic), slog.Int64("offset", claim.Next))
	}
	s.updateReach(q, claim.Broadcaster, func(r position.Reach) position.Reach {
		now.Memory.Reach = r // A report may have come during the check.
		return now.NextReach(claim, verdict)
	})
	if claim.Broadcaster == "" || verdict != position.Stay {
		return
	}
	// What the puller has read before its heartbeat now counts under its name.
	s.updateReach(q, "", func(unnamed position.Reach) position.Reach {
		if unnamed.By == claim.Visit.By {
			return position.Reach{}
		}
		return unnamed
	})
}
