package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/journal"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/jsonfile"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// LMQOutcome says what becomes of the consumer offsets that a broker with enableLmq has left in its own file.
type LMQOutcome uint8

// These are the outcomes for the offsets in the file of a broker with enableLmq.
const (
	NoLMQFile  LMQOutcome = iota // there is no such file, or it is this node's copy
	LMQTaken                     // its offsets replace the table
	LMQJoined                    // an earlier release has ignored the file, so its higher offsets count
	LMQIgnored                   // its offsets are outdated
)

// String explains the outcome to the operator.
func (l LMQOutcome) String() string {
	return [...]string{
		"",
		"the offsets are taken from " + shape.LightOffsetsFile + ", which a broker with enableLmq has written last",
		"the offsets of " + shape.LightOffsetsFile + " are added on the node with brokerId 0, " +
			"where they are higher and were not reset since",
		"the offsets of " + shape.LightOffsetsFile + " are of an earlier time, and do not count",
	}[l]
}

// readWithLMQ is readAndReplay, and also takes the consumer offsets of a broker with enableLmq. It writes nothing.
func (d *TableFiles) readWithLMQ(segments []journal.Segment) (LoadResult, error) {
	l, err := d.readAndReplay(segments)
	if err != nil || d.kind != entry.ConsumerOffsets {
		return l, err
	}
	found := shape.FindLightOffsets(d.fsys, d.dir)
	d.writesLMQCopy.Store(found.Exists)
	if found.Foreign {
		l = d.mergeLMQOffsets(l, found, segments)
	}
	return l, nil
}

// mergeLMQOffsets decides between the loaded table and the offsets that a broker with enableLmq has left.
func (d *TableFiles) mergeLMQOffsets(l LoadResult, found shape.LightOffsets, segments []journal.Segment) LoadResult {
	lmq, err := d.readLMQFile()
	own := len(segments) > 0 && !l.WrittenExternally // Tandem was the last to write consumerOffset.json
	current := found.Current
	// Tandem's version has the time of its last change, and the broker's version has the time of the broker's start.
	if own && found.Order == 0 {
		current = err == nil && lmq.Version().Timestamp > l.Table.Version().Timestamp
	}
	switch {
	case current && err != nil:
		l = brokenTable(d.kind, err)
	case current:
		l = LoadResult{Table: withKnownResetEpochs(lmq, segments), Source: FromFile, LMQOutcome: LMQTaken}
	case l.BrokenErr != nil:
	case own && err == nil && !found.Abandoned && !d.wasRocketMQSlave:
		l.Table, l.LMQOutcome = l.Table.WithOffsetsJoined(lmq), LMQJoined
	default:
		l.LMQOutcome = LMQIgnored
	}
	return l
}

func (d *TableFiles) readLMQFile() (*table.Table, error) {
	var errs []error
	for _, name := range []string{shape.LightOffsetsFile, shape.LightOffsetsFile + backupSuffix} {
		t, err := d.readFile(name)
		if err == nil {
			return t, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// loadAndMigrateLMQ reads the table. Offsets of a broker with enableLmq are first written into consumerOffset.json, as
// the journal goes on from that file. The broker's file then becomes a copy, so that they are taken once.
func (d *TableFiles) loadAndMigrateLMQ(segments []journal.Segment) (LoadResult, error) {
	l, err := d.readWithLMQ(segments)
	if err != nil || l.LMQOutcome == NoLMQFile {
		return l, err
	}
	lmq, loser := l.LMQOutcome, shape.LightOffsetsFile
	if lmq == LMQTaken {
		loser = d.kind.FileName()
	}
	if err := d.saveCopyAside(loser); err != nil {
		return l, err
	}
	if lmq != LMQIgnored {
		if err := durable.WriteFile(d.fsys, d.path(""), jsonfile.AppendFile(nil, l.Table)); err != nil {
			return l, fmt.Errorf("take over %s: %w", shape.LightOffsetsFile, err)
		}
		if l, err = d.readAndReplay(segments); err != nil {
			return l, err
		}
		l.LMQOutcome = lmq
	}
	return l, d.WriteLMQCopy(l.Table)
}

// saveCopyAside keeps a file that is about to be overwritten, in case the operator knows better.
func (d *TableFiles) saveCopyAside(name string) error {
	data, err := durable.ReadFile(d.fsys, filepath.Join(d.dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = durable.WriteFile(d.fsys, filepath.Join(d.dir, OwnDir, name+".aside"), data)
	}
	if err != nil {
		return fmt.Errorf("keep %s: %w", name, err)
	}
	return nil
}

// EnableLMQCopy has consumer offsets also written for a broker with enableLmq, as they are in a folder that has its
// file.
func (d *TableFiles) EnableLMQCopy() {
	if d.kind == entry.ConsumerOffsets {
		d.writesLMQCopy.Store(true)
		d.tableInFile = nil
	}
}

// WriteLMQCopy writes t for a broker with enableLmq, if the folder keeps such a copy. It does from the first offset in
// a lite topic on, as RocketMQ needs enableLmq for lite topics. WriteLMQCopy may run beside other methods.
func (d *TableFiles) WriteLMQCopy(t *table.Table) error {
	if d.kind == entry.ConsumerOffsets && hasLiteOffsets(t) {
		d.writesLMQCopy.Store(true)
	}
	if !d.writesLMQCopy.Load() {
		return nil
	}
	size := d.lmqCopySize.Load() // a buffer that grows from nothing would allocate five times the file's size
	data := jsonfile.AppendLMQFile(make([]byte, 0, size+size/8), t)
	d.lmqCopySize.Store(int64(len(data)))
	if err := durable.WriteFile(d.fsys, filepath.Join(d.dir, shape.LightOffsetsFile), data); err != nil {
		return fmt.Errorf("write %s: %w", shape.LightOffsetsFile, err)
	}
	return nil
}

func hasLiteOffsets(t *table.Table) bool {
	for e := range t.Ascend(entry.LiteKeyPrefix) {
		return strings.HasPrefix(e.Key, entry.LiteKeyPrefix)
	}
	return false
}
