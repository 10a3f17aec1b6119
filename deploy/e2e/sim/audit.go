package sim

import (
	"hash/crc64"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// markHours is for how long an unneeded object stays at least.
const markHours = 24

// auditor judges the changes of the bucket. It is the run's world.Auditor.
type auditor struct{ *run }

// Uploading lets the judge see the bytes of an object before they can be truncated.
func (a auditor) Uploading() { a.seeLogs() }

func (a auditor) Stored(node string, o world.Object) {
	a.checkNoDrill(node, o)
	switch o.Kind {
	case "epoch":
		a.history.Announce(o.Broker, node, judge.Epoch{Number: o.Epoch, ID: o.EpochID})
	case "gap":
		defer a.restorer.lock()()
		if o.To <= a.restorer.inherited[o.Broker] { // The archive of the earlier log has to serve this range.
			return
		}
		a.restorer.gaps = append(a.restorer.gaps, o)
		if forced := a.restorer.forced[o.Broker]; o.To > forced {
			a.reportf(judge.ArchiveGap, "%s records a gap of %s from %d to %d; full disks have removed the log before %d",
				node, o.Broker, o.From, o.To, forced)
		}
	}
}

func (a auditor) checkNoDrill(node string, o world.Object) {
	if a.world.InDrill() && strings.HasPrefix(a.world.Groups[0].Standby.Address(0), node+":") {
		a.reportf(judge.DrillLeaks, "the standby changes the object %+v", o)
	}
}

func (a auditor) Deleting(node string, o world.Object) {
	a.checkNoDrill(node, o)
	a.report(a.history.CheckDeleter(o.Broker, node, a.world.Hours(world.CallHours))...)
}

func (a auditor) Deleted(o world.Object, data []byte, indexed bool) {
	var records []judge.Record
	if indexed {
		records = recordsInPack(data)
		a.logf("bucket", "deletes a pack of %s from %d to %d, with %d records", o.Broker, o.From, o.To, len(records))
	}
	a.report(a.history.CheckDeleted(o.Broker, o.Kind, records, func(topic string) time.Duration {
		if topic != probeTopic && !slices.ContainsFunc(apps.Streams(), func(s apps.Stream) bool { return s.Topic == topic }) {
			return 0
		}
		return a.keep(topic) + a.world.Hours(world.WindowHours+markHours)
	})...)
}

// recordsInPack finds the records by their checksums, as a pack has them as they are in the log.
func recordsInPack(data []byte) (all []judge.Record) {
	var v record.View
	for len(data) > 0 {
		size, kind, err := record.CheckView(data, 0, record.CheckOptions{CRC: true}, &v)
		if err == nil && kind == record.Record {
			all = append(all, recordOf(&v, crc64.Checksum(data[:size], sums)))
		} else {
			size = 1
		}
		data = data[size:]
	}
	return all
}

// hasGap reports whether the archive of a broker group records a gap. The caller holds mu.
func (s *restorer) hasGap(broker string) bool {
	return slices.ContainsFunc(s.gaps, func(gap world.Object) bool { return gap.Broker == broker })
}
