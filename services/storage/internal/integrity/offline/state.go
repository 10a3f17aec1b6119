package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/overwrite"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/truncation"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// Files of a storage beside log and queues.
const (
	checkpointFile = "checkpoint"
	lineageFile    = "tandem/lineage"
	summaryFile    = "tandem/queues"
	truncationFile = "tandem/cut"
)

// savedState has the contents of the folder's small files. A field is nil if its file is missing or unreadable.
type savedState struct {
	checkpoint             *checkpoint.File
	flushedEnd             int64
	writtenByTandem        bool // Tandem has written the checkpoint, so flushedEnd is valid
	lineage                *epoch.Lineage
	queueSummary           *summary.Summary
	recreatedQueues        []summary.Extent
	hasUnfinishedLogChange bool // a truncation or a repair was interrupted
}

func (f *folderChecker) readState() error {
	for _, read := range []func() error{
		f.readCheckpoint, f.readLineage, f.readQueueSummary, f.readRecreatedQueues, f.checkQueueStartsFile,
		f.readInterruptedChanges,
	} {
		if err := read(); err != nil {
			return err
		}
	}
	return nil
}

func (f *folderChecker) readCheckpoint() error {
	c, err := checkpoint.Load(f.fsys, filepath.Join(f.root, checkpointFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return f.reportDamage(checkpointFile, "%v", err)
	}
	f.state.checkpoint = c
	f.state.flushedEnd, f.state.writtenByTandem = c.Flushed()
	if c.Damaged() {
		if err := f.reportDamage(checkpointFile, "Tandem's fields do not match the checksum behind them"); err != nil {
			return err
		}
	}
	tomorrow := f.opts.Now.AddDate(0, 0, 1).UnixMilli()
	for _, field := range []struct {
		name string
		pos  checkpoint.Field
	}{{"physicMsgTimestamp", checkpoint.Physic}, {"logicsMsgTimestamp", checkpoint.Logics}, {"indexMsgTimestamp", checkpoint.Index}} {
		if v := c.Get(field.pos); v < 0 || v > tomorrow {
			if err := f.reportDamage(checkpointFile, "%s is %d, which is no time: it counts as none",
				field.name, v); err != nil {
				return err
			}
		}
	}
	return nil
}

// readChecksummed reads a file with a checksum, and reports damage. It returns nil if no content can be read.
func (f *folderChecker) readChecksummed(file string) ([]byte, error) {
	data, source, err := durable.ReadChecked(f.fsys, filepath.Join(f.root, filepath.FromSlash(file)))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, durable.ErrCorrupt):
		return nil, f.reportDamage(file, "neither it nor its backup is what was written")
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", file, err)
	case source == durable.Backup:
		return data, f.reportDamage(file,
			"is not what was written; its backup is intact, and may be older than what was promised")
	}
	return data, nil
}

func (f *folderChecker) readLineage() error {
	data, err := f.readChecksummed(lineageFile)
	if err != nil {
		return err
	}
	if data == nil {
		return f.reportMissingLineage()
	}
	var l epoch.Lineage
	if err := l.UnmarshalText(data); err != nil {
		return f.reportDamage(lineageFile, "%v", err)
	}
	f.state.lineage = &l
	return nil
}

// reportMissingLineage reports that a folder which Tandem has used has no epoch history.
func (f *folderChecker) reportMissingLineage() error {
	for _, name := range []string{lineageFile, lineageFile + ".bak"} {
		if _, err := f.fsys.Stat(filepath.Join(f.root, filepath.FromSlash(name))); !errors.Is(err, fs.ErrNotExist) {
			return nil // what is wrong with it was reported
		}
	}
	if !f.state.writtenByTandem {
		return nil
	}
	return f.reportHarmless(lineageFile, "is gone, and Tandem has used this folder: the next start knows neither this node's role nor what it has promised; "+
		"as a slave it may truncate its log and fetch it again")
}

func (f *folderChecker) readQueueSummary() error {
	data, err := f.readChecksummed(summaryFile)
	if err != nil || data == nil {
		return err
	}
	s, err := summary.Decode(data)
	if err != nil {
		return f.reportDamage(summaryFile, "%v; the queues are built anew from the log", err)
	}
	f.state.queueSummary, f.report.HasQueueSummary = s, true
	return nil
}

// readRecreatedQueues runs after readQueueSummary. Like a start, it drops a summary that lacks the recreated queues.
func (f *folderChecker) readRecreatedQueues() error {
	list, err := summary.LoadRecreated(f.fsys, f.root)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && f.state.queueSummary.Covers(list):
		f.state.recreatedQueues = list.Queues
		return nil
	case err != nil && !errors.Is(err, durable.ErrCorrupt) && !errors.Is(err, summary.ErrFormat):
		return err
	}
	f.state.queueSummary = nil
	return f.reportHarmless(summary.RecreatedFile, "does not go with the summary: the next start builds the queues anew")
}

func (f *folderChecker) checkQueueStartsFile() error {
	data, err := f.readChecksummed(summary.StartsFile)
	if err != nil || data == nil {
		return err
	}
	if _, err := summary.Decode(data); err != nil {
		return f.reportDamage(summary.StartsFile, "%v", err)
	}
	return nil
}

func (f *folderChecker) readInterruptedChanges() error {
	c, err := truncation.ReadIntent(f.fsys, f.root)
	if err != nil {
		return f.reportDamage(truncationFile, "%v", err)
	}
	if c != nil {
		f.state.hasUnfinishedLogChange = true
		if err := f.reportHarmless(truncationFile, "a truncation to %d was interrupted: the next start finishes it",
			c.NewEnd); err != nil {
			return err
		}
	}
	p, err := overwrite.Pending(f.fsys, f.root)
	if err != nil {
		return f.reportDamage(overwrite.IntentFile, "%v", err)
	}
	if p != nil {
		f.state.hasUnfinishedLogChange = true
		return f.reportHarmless(overwrite.IntentFile,
			"a repair of [%d, %d) was interrupted: the next start finishes it", p.From, p.To)
	}
	return nil
}

// checkLogEnd compares the log's end with the checkpoint, and reports lost bytes or a torn write.
func (f *folderChecker) checkLogEnd(res check.Result) error {
	if f.state.hasUnfinishedLogChange {
		return nil
	}
	tail, tailSize := res.TailFinding, res.TailRecordSize
	if f.log.fileCount == 0 {
		if f.state.writtenByTandem && f.state.flushedEnd > 0 {
			return f.reportDamage("commitlog", "is empty, and was durable up to %d", f.state.flushedEnd)
		}
		return nil
	}
	lost := f.state.writtenByTandem && f.state.flushedEnd > res.End
	part := f.state.flushedEnd - res.End
	if lost && (part < tailSize || part < 8) { // a slave may stop inside of a record
		f.report.End, lost = f.state.flushedEnd, false
		if tail.End <= f.state.flushedEnd {
			return nil
		}
	}
	switch {
	case lost:
		x := check.Finding{Kind: check.BadRecord, Offset: res.End, End: f.state.flushedEnd, FaultyField: tail.FaultyField, Detail: "the log was durable up to the end of this stretch, and is zeros from its start on"}
		if tail.Kind != 0 && tail.End > tail.Offset {
			x.Detail = fmt.Sprintf("the log was durable up to the end of this stretch: %s", tail.Detail)
		}
		return f.reportFinding(x)
	case tail.Kind == 0 || tail.End <= tail.Offset:
		return nil
	case f.report.CleanStop && !f.state.writtenByTandem:
		return f.reportFinding(tail)
	}
	tail.Kind, tail.Harmless = check.TornEnd, true
	tail.Detail = "what was being written when the process ended; the next start truncates it: " + tail.Detail
	return f.reportFinding(tail)
}

// checkSavedState compares the checkpoint and the epoch history with the log.
func (f *folderChecker) checkSavedState() error {
	end := f.report.End
	if f.state.hasUnfinishedLogChange {
		return nil
	}
	if c := f.state.checkpoint; c != nil && f.state.writtenByTandem {
		if v := c.Get(checkpoint.Confirm); v > max(end, f.state.flushedEnd) {
			// Slaves may have confirmed what an async flush has not saved when the machine goes down; a start lowers it.
			x := check.Finding{
				Kind: check.BadFile, File: checkpointFile, Harmless: !f.report.CleanStop,
				Detail: fmt.Sprintf("confirmPhyOffset is %d, behind the end of the log at %d", v, end),
			}
			if err := f.reportFinding(x); err != nil {
				return err
			}
		}
	}
	l := f.state.lineage
	if l == nil {
		return nil
	}
	if err := f.checkLineageDurableEnd(l.DurableEnd, end); err != nil {
		return err
	}
	e := l.Epochs.Last()
	if !l.WasWritable || e.Start <= max(end, f.state.flushedEnd) {
		return nil
	}
	// An elected master does not flush first, so a loss of power may take bytes from before its epoch.
	x := check.Finding{
		Kind: check.BadFile, File: lineageFile, Harmless: !f.report.CleanStop,
		Detail: fmt.Sprintf("this node began epoch %d at %d, behind the end of the log at %d", e.Epoch, e.Start, end),
	}
	if x.Harmless {
		x.Detail += ": the next start fetches from the other nodes what was not flushed"
	}
	return f.reportFinding(x)
}

// checkLineageDurableEnd compares the end that the epoch history records with the log's end. A crash just after a
// truncation leaves the recorded end ahead, by the range that the truncation has saved.
func (f *folderChecker) checkLineageDurableEnd(held, end int64) error {
	if held <= end || f.state.writtenByTandem && f.state.flushedEnd >= held {
		return nil
	}
	kept, err := commitlog.ListRollbacks(f.fsys, f.root)
	if err != nil {
		return err
	}
	for _, k := range kept {
		if k.Complete && k.From == end && k.To >= held {
			return f.reportHarmless(lineageFile,
				"the log was truncated from %d to %d, and the process ended before that was written down", held, end)
		}
	}
	return f.reportDamage(lineageFile, "the log was held up to %d and ends at %d", held, end)
}

// checkQueueSummary compares the summary of the queues with the log and the queues.
func (f *folderChecker) checkQueueSummary(queues *queueFiles) error {
	s := f.state.queueSummary
	if s == nil || f.state.hasUnfinishedLogChange {
		return nil
	}
	if s.Dispatched > max(f.report.End, f.state.flushedEnd) {
		x := check.Finding{
			Kind: check.BadFile, File: summaryFile, Harmless: !f.report.CleanStop,
			Detail: fmt.Sprintf("the queues were built up to %d, behind the end of the log at %d", s.Dispatched, f.report.End),
		}
		if err := f.reportFinding(x); err != nil {
			return err
		}
	}
	for _, e := range s.Queues {
		if e.Min == e.Max {
			continue
		}
		q := queues.byTopic[e.Topic][e.ID]
		if q != nil {
			var first, last [1]queue.Unit
			if _, err := q.Read(e.Max-1, last[:]); err != nil {
				return err
			}
			if last[0].Size > 0 && last[0].LogOffset >= 0 {
				continue
			}
			if _, err := q.Read(0, first[:]); err != nil {
				return err
			}
			if first[0].Valid() && first[0].LogOffset >= s.Dispatched && !first[0].Blank() {
				continue // RocketMQ has made the topic again since
			}
		}
		x := check.Finding{
			Kind: check.BadFile, File: summaryFile,
			Detail: fmt.Sprintf("queue %s/%d had units up to %d and is shorter; the next start builds it from the log", e.Topic, e.ID, e.Max),
		}
		if err := f.reportFinding(x); err != nil {
			return err
		}
	}
	return nil
}

// reportSavedRanges reports the ranges that truncations and repairs have saved.
func (f *folderChecker) reportSavedRanges() error {
	all, err := commitlog.ListRollbacks(f.fsys, f.root)
	if err != nil {
		return err
	}
	for _, k := range all {
		x := check.Finding{
			Kind: check.SavedRange, Harmless: true, Offset: k.From, End: k.To, File: filepath.Join("rollback", k.Name),
			Detail: fmt.Sprintf("%d bytes that the master of epoch %d had truncated", k.Bytes, k.TruncatingEpoch),
		}
		if !k.Complete {
			x.Detail = "a part of a range whose truncation a crash has prevented: the log has it"
		}
		if err := f.reportFinding(x); err != nil {
			return err
		}
	}
	repaired, err := overwrite.List(f.fsys, f.root)
	if err != nil {
		return err
	}
	for _, k := range repaired {
		x := check.Finding{
			Kind: check.SavedRange, Harmless: true, Offset: k.From, End: k.To, File: filepath.Join("repair", k.Name),
			Detail: fmt.Sprintf("%d bytes that a repair has replaced", k.Bytes),
		}
		if err := f.reportFinding(x); err != nil {
			return err
		}
	}
	f.report.SavedRangeCount = len(all) + len(repaired)
	return nil
}
