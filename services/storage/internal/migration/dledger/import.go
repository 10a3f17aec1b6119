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
	"github.com/tandemlog/tandem/pkg/rocketmq/shape"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// Plan is an import that has been checked as far as possible without reading the entire log.
type Plan struct {
	// Need is the most space that the new folder takes after its first start, without the key index. Free is the free
	// space of its disk.
	Need, Free int64

	from, tables *Member
	fromLeader   bool // the tables are a leader's
	to           string
	queues       *queues
}

// Report says what an import has copied.
type Report struct {
	Records, Queues int64
	First, End      int64 // the offsets of the new log
	Warnings        []string
}

// Prepare checks the queues of a member, and the new folder. It writes nothing.
func Prepare(ctx context.Context, c Choice, to string) (p *Plan, err error) {
	from := c.Log
	p = &Plan{
		from: from, tables: c.Tables, fromLeader: c.fromLeader, to: to, Need: int64(len(from.files)) * from.files[0].size,
	}
	left, err := p.leftovers()
	if err != nil {
		return nil, err
	}
	if p.queues, err = from.readQueues(ctx); err != nil {
		return nil, err
	}
	for _, q := range p.queues.all {
		p.Need += max(q.max*queuefile.UnitSize-q.Files[0].Start, 0)
	}
	disk := to
	for p.Free, err = from.fsys.FreeSpace(disk); errors.Is(err, fs.ErrNotExist) && disk != filepath.Dir(disk); {
		disk = filepath.Dir(disk)
		p.Free, err = from.fsys.FreeSpace(disk)
	}
	if len(left) > 0 {
		files, _ := list(from.fsys, filepath.Join(to, logDir)) // Run says if they cannot be removed
		p.Free += int64(len(files)) * from.files[0].size
	}
	if err == nil && p.Free < p.Need {
		err = vfs.ErrNoSpace.WithMsg("the import needs %s in %s, and %s are free", human.Size(p.Need), to, human.Size(p.Free)).
			WithRemedy("free some space, or name a folder on another disk")
	}
	return p, err
}

// leftovers returns what an unfinished import has left in the new folder. Anything else in it is an error.
func (p *Plan) leftovers() ([]vfs.Info, error) {
	infos, err := list(p.from.fsys, p.to)
	own := []string{"lock", "lost+found", shape.ImportingFile}
	unfinished := slices.ContainsFunc(infos, func(i vfs.Info) bool { return i.Name == shape.ImportingFile })
	infos = slices.DeleteFunc(infos, func(i vfs.Info) bool { return slices.Contains(own, i.Name) })
	for _, info := range infos {
		if !unfinished || !slices.Contains([]string{logDir, queuesDir, configDir}, info.Name) {
			return nil, ErrTarget.With("folder", p.to).With("has", info.Name)
		}
	}
	return infos, err
}

// Run writes the new folder. No start opens it before Run has succeeded; after a failure, a new Run begins again.
// progress gets the offset in the old log now and then.
func (p *Plan) Run(ctx context.Context, progress func(offset int64)) (r Report, err error) {
	fsys := p.from.fsys
	if err := durable.MkdirAll(fsys, p.to); err != nil {
		return r, err
	}
	lock, err := durable.Lock(fsys, filepath.Join(p.to, "lock"))
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	mark := filepath.Join(p.to, shape.ImportingFile)
	c := &copier{Plan: p, in: newScanner(fsys), out: bufio.NewWriterSize(nil, chunkSize), progress: progress}
	c.shift = p.from.files[len(p.from.files)-1].end() - p.from.First
	for _, step := range []func() error{
		func() error { return p.begin(mark) },
		func() error { return c.copyLog(ctx) },
		func() error { return p.queues.copyExpired(fsys, p.from.Root, p.to) },
		func() error { return p.copyTables(configDir) },
		func() error { return durable.RemoveNote(fsys, mark) },
	} {
		if err := step(); err != nil {
			return r, err
		}
	}
	r = Report{
		c.records, int64(len(p.queues.all)), p.from.First + c.shift, c.end, p.queues.warnings(p.tables.consumerOffsets),
	}
	if p.from.defect != "" {
		r.Warnings = append(r.Warnings, fmt.Sprintf("left out what follows log offset %d, which is not known as committed: %s",
			p.from.End, p.from.defect))
	}
	if !p.fromLeader {
		r.Warnings = append(r.Warnings, p.queues.staleOffsets(p.tables.consumerOffsets)...)
	}
	slices.Sort(r.Warnings)
	return r, nil
}

// begin marks the new folder as unfinished, and empties it.
func (p *Plan) begin(mark string) error {
	left, err := p.leftovers() // again, now under the lock
	if err != nil {
		return err
	}
	out, err := create(p.from.fsys, mark)
	if err != nil {
		return err
	}
	err = out.finish(0)
	for _, info := range left {
		err = errors.Join(err, p.from.fsys.RemoveAll(filepath.Join(p.to, info.Name)))
	}
	return err
}

// copyTables copies config/, without the files of RocketMQ's timer, which refer to old log offsets. Of two files of
// consumer offsets it copies only the current one, because only their modification times show which that is.
func (p *Plan) copyTables(dir string) error {
	fsys := p.from.fsys
	infos, err := list(fsys, filepath.Join(p.tables.Root, dir))
	outdated := shape.LightOffsetsFile
	if shape.OffsetsFile(fsys, filepath.Join(p.tables.Root, dir)) == outdated {
		outdated = "consumerOffset.json"
	}
	for _, info := range infos {
		switch name := filepath.Join(dir, info.Name); {
		case err != nil, strings.HasPrefix(info.Name, "timer"), strings.HasPrefix(info.Name, outdated):
		case info.Dir:
			err = p.copyTables(name)
		default:
			var data []byte
			data, err = durable.ReadFile(fsys, filepath.Join(p.tables.Root, name))
			err = cmp.Or(err, durable.MkdirAll(fsys, filepath.Join(p.to, dir)))
			err = cmp.Or(err, durable.WriteFile(fsys, filepath.Join(p.to, name), data))
		}
	}
	return err
}

// newFile is a file that is being written.
type newFile struct {
	vfs.File
	fsys vfs.FS
	dir  string
}

func create(fsys vfs.FS, name string) (f newFile, err error) {
	f = newFile{fsys: fsys, dir: filepath.Dir(name)}
	if err = durable.MkdirAll(fsys, f.dir); err == nil {
		f.File, err = fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	}
	return f, err
}

// finish gives the file its length, makes it durable, and closes it.
func (f newFile) finish(size int64) error {
	return errors.Join(f.Truncate(size), f.Sync(), f.Close(), f.fsys.SyncDir(f.dir))
}
