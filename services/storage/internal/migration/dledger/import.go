package dledger

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/shape"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// Plan is an import that has been checked as far as possible without reading the entire log.
type Plan struct {
	// NeededBytes is the most space that the new folder takes after its first start, without the key index. FreeBytes
	// is the free space of its disk.
	NeededBytes, FreeBytes int64

	logSource, tableSource *Member
	tablesFromLeader       bool // the tables are a leader's
	targetDir              string
	queues                 *queueChecker
}

// Report says what an import has copied.
type Report struct {
	Records, Queues        int64
	FirstOffset, EndOffset int64 // the offsets of the new log
	Warnings               []string
}

// Prepare checks the queues of a member, and the new folder. It writes nothing.
func Prepare(ctx context.Context, c SourceChoice, to string) (p *Plan, err error) {
	from := c.LogSource
	p = &Plan{
		logSource: from, tableSource: c.TableSource, tablesFromLeader: c.tablesFromLeader, targetDir: to,
		NeededBytes: int64(len(from.logFiles)) * from.logFiles[0].size,
	}
	left, err := p.listTargetLeftovers()
	if err != nil {
		return nil, err
	}
	if p.queues, err = from.readQueues(ctx); err != nil {
		return nil, err
	}
	for _, q := range p.queues.all {
		p.NeededBytes += max(q.maxOffset*queuefile.UnitSize-q.Files[0].Start, 0)
	}
	disk := to
	for p.FreeBytes, err = from.fsys.FreeSpace(disk); errors.Is(err, fs.ErrNotExist) && disk != filepath.Dir(disk); {
		disk = filepath.Dir(disk)
		p.FreeBytes, err = from.fsys.FreeSpace(disk)
	}
	if len(left) > 0 {
		files, _ := listDir(from.fsys, filepath.Join(to, logDir)) // Run says if they cannot be removed
		p.FreeBytes += int64(len(files)) * from.logFiles[0].size
	}
	if err == nil && p.FreeBytes < p.NeededBytes {
		err = vfs.ErrNoSpace.WithMsg("the import needs %s in %s, and %s are free", human.Size(p.NeededBytes), to, human.Size(p.FreeBytes)).
			WithRemedy("free some space, or name a folder on another disk")
	}
	return p, err
}

// listTargetLeftovers returns what an unfinished import has left in the new folder. Anything else in it is an error.
func (p *Plan) listTargetLeftovers() ([]vfs.Info, error) {
	infos, err := listDir(p.logSource.fsys, p.targetDir)
	own := []string{"lock", "lost+found", shape.ImportingFile}
	unfinished := slices.ContainsFunc(infos, func(i vfs.Info) bool { return i.Name == shape.ImportingFile })
	infos = slices.DeleteFunc(infos, func(i vfs.Info) bool { return slices.Contains(own, i.Name) })
	for _, info := range infos {
		if !unfinished || !slices.Contains([]string{logDir, queuesDir, configDir}, info.Name) {
			return nil, ErrTarget.With("folder", p.targetDir).With("has", info.Name)
		}
	}
	return infos, err
}

// Run writes the new folder. No start opens it before Run has succeeded; after a failure, a new Run begins again.
// progress gets the offset in the old log now and then.
func (p *Plan) Run(ctx context.Context, progress func(offset int64)) (r Report, err error) {
	fsys := p.logSource.fsys
	if err := durable.MkdirAll(fsys, p.targetDir); err != nil {
		return r, err
	}
	lock, err := durable.Lock(fsys, filepath.Join(p.targetDir, "lock"))
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	mark := filepath.Join(p.targetDir, shape.ImportingFile)
	c := &copier{Plan: p, scanner: newScanner(fsys), out: bufio.NewWriterSize(nil, chunkSize), onProgress: progress}
	c.offsetShift = p.logSource.logFiles[len(p.logSource.logFiles)-1].end() - p.logSource.FirstOffset
	for _, step := range []func() error{
		func() error { return p.resetTargetDir(mark) },
		func() error { return c.copyLog(ctx) },
		func() error { return p.queues.copyExpiredQueues(fsys, p.logSource.Root, p.targetDir) },
		func() error { return p.copyTables(configDir) },
		func() error { return durable.RemoveNote(fsys, mark) },
	} {
		if err := step(); err != nil {
			return r, err
		}
	}
	r = Report{
		c.recordCount, int64(len(p.queues.all)), p.logSource.FirstOffset + c.offsetShift, c.newLogEnd,
		p.queues.warnings(p.tableSource.consumerOffsets),
	}
	if p.logSource.tailDefect != "" {
		r.Warnings = append(r.Warnings, fmt.Sprintf("left out what follows log offset %d, which is not known as committed: %s",
			p.logSource.EndOffset, p.logSource.tailDefect))
	}
	if !p.tablesFromLeader {
		r.Warnings = append(r.Warnings, p.queues.recreatedTopicWarnings(p.tableSource.consumerOffsets)...)
	}
	slices.Sort(r.Warnings)
	return r, nil
}

// resetTargetDir marks the new folder as unfinished, and empties it.
func (p *Plan) resetTargetDir(mark string) error {
	left, err := p.listTargetLeftovers() // again, now under the lock
	if err != nil {
		return err
	}
	out, err := createFile(p.logSource.fsys, mark)
	if err != nil {
		return err
	}
	err = out.resizeSyncAndClose(0)
	for _, info := range left {
		err = errors.Join(err, p.logSource.fsys.RemoveAll(filepath.Join(p.targetDir, info.Name)))
	}
	return err
}

// copyTables copies config/, without the files of RocketMQ's timer, which refer to old log offsets. Of two files of
// consumer offsets it copies only the current one, because only their modification times show which that is.
func (p *Plan) copyTables(dir string) error {
	fsys := p.logSource.fsys
	infos, err := listDir(fsys, filepath.Join(p.tableSource.Root, dir))
	outdated := shape.LightOffsetsFile
	if shape.OffsetsFile(fsys, filepath.Join(p.tableSource.Root, dir)) == outdated {
		outdated = "consumerOffset.json"
	}
	for _, info := range infos {
		switch name := filepath.Join(dir, info.Name); {
		case err != nil, strings.HasPrefix(info.Name, "timer"), strings.HasPrefix(info.Name, outdated):
		case info.Dir:
			err = p.copyTables(name)
		default:
			var data []byte
			data, err = durable.ReadFile(fsys, filepath.Join(p.tableSource.Root, name))
			err = cmp.Or(err, durable.MkdirAll(fsys, filepath.Join(p.targetDir, dir)))
			err = cmp.Or(err, durable.WriteFile(fsys, filepath.Join(p.targetDir, name), data))
		}
	}
	return err
}

// outputFile is a file that is being written.
type outputFile struct {
	vfs.File
	fsys vfs.FS
	dir  string
}

func createFile(fsys vfs.FS, name string) (f outputFile, err error) {
	f = outputFile{fsys: fsys, dir: filepath.Dir(name)}
	if err = durable.MkdirAll(fsys, f.dir); err == nil {
		f.File, err = fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, vfs.FileMode)
	}
	return f, err
}

// resizeSyncAndClose gives the file its length, makes it durable, and closes it.
func (f outputFile) resizeSyncAndClose(size int64) error {
	return errors.Join(f.Truncate(size), f.Sync(), f.Close(), f.fsys.SyncDir(f.dir))
}
