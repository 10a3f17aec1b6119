package sim

import (
	"context"
	"errors"
	"hash/crc64"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	// restorePause is the longest between two restores, and restoreBack how far back most restores to a time go.
	restorePause, restoreBack = 40 * time.Second, time.Minute
	reasonGap                 = "ARCHIVE_GAP"
	reasonAmbiguous           = "ARCHIVE_AMBIGUOUS"
	reasonNoEpoch             = "ARCHIVE_NO_EPOCH"
)

// restorer reads the logs on the nodes' disks, and judges restores from the bucket by them.
type restorer struct {
	mu     sync.Mutex // guards the following
	buffer []byte
	last   map[*world.Machine]judge.Record // that was seen in each log
	// filled are the machines whose disk has been full in this episode, and forced has for each broker group the
	// offset below which such a disk has removed its files.
	filled machineSet
	forced map[string]int64
	gaps   []world.Object
	// inherited has for each broker group that runs on a restored folder the offset at which that folder began.
	inherited map[string]int64
	// oldest has for each group the earliest time that has been restored.
	oldest map[*world.Group]time.Time
	// oldestNeeds has the last record that the point of that time needs.
	oldestNeeds map[*world.Group]judge.Record
}

func newRestorer(w *world.World) *restorer {
	return &restorer{
		buffer: make([]byte, w.FileSize()),
		last:   map[*world.Machine]judge.Record{}, oldest: map[*world.Group]time.Time{},
		filled: machineSet{}, forced: map[string]int64{}, inherited: map[string]int64{},
		oldestNeeds: map[*world.Group]judge.Record{},
	}
}

func (s *restorer) lock() (unlock func()) {
	s.mu.Lock()
	return s.mu.Unlock
}

// disturbBucket may let the bucket misbehave now and then until ctx ends. That is no fault that excuses anything, as
// only a consumer of old messages may wait for the bucket.
func (r *run) disturbBucket(ctx context.Context) {
	calm := 30 * time.Second
	if r.world.Expiry { // else few passes would end while their marks are ripe
		calm = 90 * time.Second
	}
	for r.world.Archive && backoff.Sleep(ctx, rand.N(calm)) {
		if r.sparesBucket.Load() {
			continue
		}
		onceIn, mishaps := 2+rand.N(4), world.Mishaps()
		if rand.N(3) == 0 { // an outage
			onceIn, mishaps = 1, mishaps[rand.N(len(mishaps)):][:1]
		}
		r.logFault("BUCKET", "one call in %d is %v", onceIn, mishaps)
		mend := r.world.Bucket.Disturb(onceIn, mishaps...)
		backoff.Sleep(ctx, rand.N(45*time.Second))
		mend()
		r.logFault("BUCKET", "works")
	}
}

// putFirstMessage gives a new topic a record, so that restores must have the topic.
func (r *run) putFirstMessage(ctx context.Context, topic string) {
	for _, b := range r.cluster.Brokers() {
		if storages, err := b.Storage(); err == nil && r.world.Archive {
			_, err = storages.Producer(client.ProducerOptions{}).Put(ctx, &client.Message{Topic: topic, Body: []byte(topic)})
			r.logf("operator", "puts a message into %s; the error: %v", topic, err)
		}
	}
}

// excuseGaps takes the gaps out of a status, which would report them for days. The auditor has judged them.
func (r *run) excuseGaps(status *admin.Status) {
	defer r.restorer.lock()()
	status.Problems = slices.DeleteFunc(status.Problems, func(p admin.Problem) bool {
		return r.restorer.hasGap(p.Broker) && strings.HasSuffix(p.Reason, reasonGap) && !strings.Contains(p.Reason, "; ")
	})
}

var sums = crc64.MakeTable(crc64.ECMA)

// readRecords returns the records of the log on a disk from an offset on, and where they end.
func readRecords(disk vfs.FS, at int64, buffer []byte) (all []judge.Record, end int64) {
	var v record.View
	var data []byte
	for {
		if len(data) == 0 {
			data = world.ReadLog(disk, at, buffer)
		}
		size, kind, err := record.CheckView(data, at, record.CheckOptions{CRC: true, Offset: true}, &v)
		if err != nil || kind == record.End {
			return all, at
		}
		if kind == record.Record {
			all = append(all, recordOf(&v, crc64.Checksum(data[:size], sums)))
		}
		data, at = data[size:], at+int64(size)
	}
}

func recordOf(v *record.View, sum uint64) judge.Record {
	r := judge.Record{
		Offset: v.PhysicalOffset, Sum: sum, Stored: time.UnixMilli(v.StoreTimestamp),
		ID: apps.IDOf(v.Body), Topic: string(v.Topic), Retry: isRetry(v),
	}
	if record.Queued(v.SysFlag) {
		r.Places = []judge.Place{{Queue: judge.Queue{Topic: r.Topic, ID: v.QueueID}, Offset: v.QueueOffset}}
		units, _ := v.LightUnits()
		for _, u := range units {
			r.Places = append(r.Places, judge.Place{Queue: judge.Queue{Topic: string(u.Queue)}, Offset: u.Offset})
		}
	}
	return r
}

// watchArchive restores now and then, as if all nodes were lost, until ctx ends.
func (r *run) watchArchive(ctx context.Context) {
	next := time.Now().Add(rand.N(restorePause))
	for r.world.Archive && backoff.Sleep(ctx, lookInterval) {
		if time.Now().After(next) {
			next = time.Now().Add(rand.N(restorePause))
			for _, g := range r.world.Groups {
				r.checkRestores(context.WithoutCancel(ctx), g)
			}
		}
	}
}

// checkRestores restores a group to the end, and to a time. It returns the first of the two, if that is possible.
func (r *run) checkRestores(ctx context.Context, g *world.Group) (toEnd judge.Restore) {
	snapshot := r.world.Bucket.Snapshot()
	epoch := r.chooseEpoch(ctx, snapshot, g)
	for _, to := range []time.Time{{}, r.timeToRestore()} {
		restored, err := r.restore(ctx, snapshot, g, epoch, to)
		var folder judge.Restore
		if err == nil {
			folder, err = readRestored(restored, to, r.world.FileSize())
		}
		when := "the end"
		if !to.IsZero() {
			when = strconv.FormatFloat(to.Sub(r.began).Seconds(), 'f', 3, 64)
		}
		r.logf("restore", "%s to %s: %d to %d; the error: %v", g.Name, when, restored.First, restored.End, err)
		r.forgetForfeitedPoint(g)
		if !r.accepts(g, to, toEnd, err) {
			r.reportf(judge.RestoreFails, "the restore of %s to %s: %v", g.Name, when, err)
		}
		if err != nil {
			continue
		}
		r.restorer.notePoint(g, restored, folder.Records)
		if to.IsZero() {
			toEnd = folder
		}
		r.report(r.history.CheckRestore(folder, toEnd)...)
	}
	return toEnd
}

// restore chooses the newest history if it is asked to choose. Only a second master explains that question.
func (r *run) restore(
	ctx context.Context, snapshot world.Snapshot, g *world.Group, epoch uint64, to time.Time,
) (world.Restored, error) {
	restored, err := snapshot.Restore(ctx, g, epoch, to)
	if rival := highestRival(snapshot, g, err); epoch == 0 && rival > 0 && rival < r.now.viewOf(g).rivalsBelow {
		if m := oldSiteAdvice.FindStringSubmatch(err.Error()); m != nil {
			if !mayBeAbandoned(ctx, snapshot, g, rival, to) {
				return restored, err
			}
			old, _ := strconv.ParseUint(m[1], 16, 64) // The pattern admits only such numbers.
			if _, oldErr := snapshot.Restore(ctx, g, old, to); errdefs.ReasonOf(oldErr) == reasonNoEpoch {
				r.reportf(judge.RestoreFails, "the restore of %s advises an epoch that it refuses: %v", g.Name, oldErr)
			}
		}
		return snapshot.Restore(ctx, g, snapshot.NewestEpochs(g)[0], to)
	}
	return restored, err
}

// oldSiteAdvice is part of the question about a time at which a promoted standby lacked archived messages.
var oldSiteAdvice = regexp.MustCompile(`--epoch ([0-9a-f]{16}) for what the old site had`)

// mayBeAbandoned returns false if the newest history shows that a time is not between the last point that it shares
// with the old site's epoch, and its first point of its own.
func mayBeAbandoned(ctx context.Context, snapshot world.Snapshot, g *world.Group, old int64, to time.Time) bool {
	if to.IsZero() {
		return false
	}
	newest := snapshot.NewestEpochs(g)[0]
	earlier, later := snapshot.PointTimes(g, old)
	if len(later) > 0 {
		shared, err := snapshot.Restore(ctx, g, newest, time.UnixMilli(slices.Min(later)-1))
		if err == nil && to.Before(shared.TablesTime) {
			return false
		}
	}
	got, err := snapshot.Restore(ctx, g, newest, to)
	return err != nil || slices.Contains(earlier, got.TablesTime.UnixMilli())
}

// highestRival returns the second highest of the epochs among which a failed restore asks to choose, or else 0.
func highestRival(snapshot world.Snapshot, g *world.Group, err error) int64 {
	if errdefs.ReasonOf(err) == reasonAmbiguous {
		if named := snapshot.EpochsNamedIn(g, err.Error()); len(named) > 1 {
			return named[len(named)-2]
		}
	}
	return 0
}

// timeToRestore is mostly recent. Else it is any time of the run, or the earliest one in the window.
func (r *run) timeToRestore() time.Time {
	all := time.Since(r.began)
	back := []time.Duration{
		rand.N(restoreBack), rand.N(restoreBack), rand.N(all), min(rand.N(all), r.world.Hours(world.WindowHours)),
	}[rand.N(4)]
	return time.Now().Add(time.Millisecond - back).Truncate(time.Millisecond)
}

// chooseEpoch returns 0, unless several masters have the highest epoch. A restore must then ask, and gets any of them.
func (r *run) chooseEpoch(ctx context.Context, snapshot world.Snapshot, g *world.Group) uint64 {
	ids := snapshot.NewestEpochs(g)
	if len(ids) < 2 {
		return 0
	}
	if _, err := snapshot.Restore(ctx, g, 0, time.Time{}); errdefs.ReasonOf(err) != reasonAmbiguous {
		r.reportf(judge.RestoreDiffers, "the restore of %s does not ask for one of the epochs %x: %v", g.Name, ids, err)
	}
	r.logf("restore", "%s has the epochs %x", g.Name, ids)
	return ids[rand.N(len(ids))]
}

// accepts reports whether a restore has succeeded, or has failed for a reason that the run explains.
func (r *run) accepts(g *world.Group, to time.Time, toEnd judge.Restore, err error) bool {
	s := r.restorer
	defer s.lock()()
	oldest, begun := s.oldest[g]
	switch errdefs.ReasonOf(err) {
	case "ARCHIVE_NO_LOG", reasonNoEpoch, "ARCHIVE_NO_POINT":
		return !begun || !to.IsZero() && (to.Before(oldest) || time.Since(to) > r.world.Hours(world.WindowHours))
	case "ARCHIVE_TOO_LATE":
		return !to.IsZero() && !slices.ContainsFunc(toEnd.Records, func(r judge.Record) bool { return r.Stored.After(to) })
	case reasonGap:
		return s.hasGap(g.Name)
	}
	return err == nil
}

// notePoint notes the point of a restore if it is the oldest so far.
func (s *restorer) notePoint(g *world.Group, got world.Restored, records []judge.Record) {
	defer s.lock()()
	if oldest, begun := s.oldest[g]; begun && !got.TablesTime.Before(oldest) {
		return
	}
	s.oldest[g], s.oldestNeeds[g] = got.TablesTime, judge.Record{}
	for _, record := range records {
		if record.Offset < got.TablesEnd {
			s.oldestNeeds[g] = record
		}
	}
}

// forgetForfeitedPoint forgets the oldest point if a promotion has given up its log. The new history then has no known
// point until its master has written one.
func (r *run) forgetForfeitedPoint(g *world.Group) {
	defer r.restorer.lock()()
	if r.history.IsForfeited(g.Name, r.restorer.oldestNeeds[g]) {
		delete(r.restorer.oldest, g)
	}
}

// archivesBehind restores each group of a quiet cluster, and demands the whole log of its master.
func (r *run) archivesBehind(ctx context.Context) (all []judge.Finding) {
	r.seeLogs()
	for _, g := range r.world.Groups {
		toEnd := r.checkRestores(ctx, g)
		unlock := r.restorer.lock()
		want := r.restorer.last[r.now.viewOf(g).master]
		unlock()
		if n := len(toEnd.Records); n == 0 || toEnd.Records[n-1].Sum != want.Sum {
			all = append(all, judge.Findingf(judge.ArchiveBehind,
				"the restore of %s ends at %d, without the master's last record at %d", g.Name, toEnd.End, want.Offset))
		}
	}
	return all
}

// The lines of a restored folder's files. The tables are not quite JSON.
var (
	topicName    = regexp.MustCompile(`"topicName":\s*"([^"]+)"`)
	groupOffsets = regexp.MustCompile(`"([^"@]+)@([^"]+)":\s*\{([^}]*)\}`)
	queueOffset  = regexp.MustCompile(`(\d+)"?:\s*(\d+)`)
	queueStart   = regexp.MustCompile(`(?m)^(\d+) \d+ (\d+) (\S+)$`)
)

func readRestored(from world.Restored, to time.Time, fileSize int) (judge.Restore, error) {
	r := judge.Restore{
		Broker: from.Broker, To: to, Tables: from.TablesTime, TablesEnd: from.TablesEnd, End: from.End,
		Starts: map[judge.Queue]int64{}, Offsets: map[string][]judge.Place{}, Topics: map[string]bool{},
	}
	r.Records, r.Reached = readRecords(from.Disk, from.First, make([]byte, fileSize))
	var failed error
	find := func(file string, pattern *regexp.Regexp) [][]string {
		text, err := durable.ReadFile(from.Disk, path.Join(world.Folder, file))
		failed = errors.Join(failed, err)
		return pattern.FindAllStringSubmatch(string(text), -1)
	}
	number := func(text string) int64 {
		n, err := strconv.ParseInt(text, 10, 64)
		failed = errors.Join(failed, err)
		return n
	}
	for _, m := range find("config/topics.json", topicName) {
		r.Topics[m[1]] = true
	}
	for _, group := range find("config/consumerOffset.json", groupOffsets) {
		for _, m := range queueOffset.FindAllStringSubmatch(group[3], -1) {
			q := judge.Queue{Topic: group[1], ID: int32(number(m[1]))}
			r.Offsets[group[2]] = append(r.Offsets[group[2]], judge.Place{Queue: q, Offset: number(m[2])})
		}
	}
	if from.First > 0 {
		for _, m := range find("tandem/starts", queueStart) {
			r.Starts[judge.Queue{Topic: m[3], ID: int32(number(m[2]))}] = number(m[1])
		}
	}
	obeyExpiries(r)
	return r, failed
}

// expiryGroup is the group whose offset says how many expiries of lite topics the table has obeyed.
const expiryGroup = "CID_RMQ_SYS_TANDEM_EXPIRED"

// obeyExpiries removes the offsets in lite topics that have expired since, as config sync does before it serves them.
func obeyExpiries(r judge.Restore) {
	var obeyed int64
	for _, at := range r.Offsets[expiryGroup] {
		obeyed = at.Offset
	}
	for _, record := range r.Records {
		if record.Topic != judge.LiteExpiryTopic || record.Places[0].Offset < obeyed {
			continue
		}
		names := strings.Fields(record.ID) // the body has no space, so the id is all of it
		for group, places := range r.Offsets {
			r.Offsets[group] = slices.DeleteFunc(places, func(p judge.Place) bool { return slices.Contains(names, p.Topic) })
		}
	}
}
