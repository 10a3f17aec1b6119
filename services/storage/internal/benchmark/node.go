package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// node is a storage folder that is in use.
type node struct {
	dir    string
	log    *commitlog.Log
	queues *queue.Set
	disp   *derived.Dispatcher
	cancel context.CancelFunc
	ended  errgroup.Group
}

// open opens a new folder. With touched the pages of its first file are in the page cache before anything is appended.
func (p *process) open(ctx context.Context, args *worker.Args, _ *worker.Answer) error {
	if p.node != nil {
		return errors.New("a folder is open already")
	}
	dir, size := args.Text("dir"), int64(args.Int("file"))
	if args.Text("touched") != "" {
		if err := touch(filepath.Join(dir, "commitlog"), size); err != nil {
			return err
		}
	}
	n, err := openNode(dir, size)
	if err != nil {
		return err
	}
	n.run(ctx)
	p.node = n
	return nil
}

// touch writes zeros into the file that a log begins with, and to the disk: a slave that flushed them too would be measured
// with twice the bytes.
func touch(dir string, size int64) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(dir, fmt.Sprintf("%020d", 0)))
	if err != nil {
		return err
	}
	zeros := make([]byte, 1<<20)
	for at := int64(0); at < size && err == nil; at += int64(len(zeros)) {
		_, err = f.Write(zeros[:min(int64(len(zeros)), size-at)])
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func openNode(dir string, size int64) (*node, error) {
	fsys := vfs.OS()
	log, _, err := commitlog.Open(fsys, dir, commitlog.Options{FileSize: size, BootID: "benchmark"})
	if err != nil {
		return nil, err
	}
	queues, err := queue.Open(fsys, dir, queue.Options{Checkpoint: log.Checkpoint()})
	if err != nil {
		return nil, errors.Join(err, log.Close(false))
	}
	levels, err := record.ParseDelayLevels("1s 5s 10s")
	if err != nil {
		return nil, err
	}
	disp, err := derived.New(derived.Options{DelayLevels: levels}, log, queues)
	if err != nil {
		return nil, err
	}
	return &node{dir: dir, log: log, queues: queues, disp: disp}, nil
}

// run starts what a storage has running.
func (n *node) run(ctx context.Context) {
	ctx, n.cancel = context.WithCancel(ctx)
	for _, f := range []func(context.Context) error{n.log.Run, n.queues.Run, n.disp.Run} {
		n.ended.Go(func() error { return f(ctx) })
	}
}

// close stops the node and removes its folder.
func (n *node) close() error {
	n.cancel()
	return errors.Join(n.ended.Wait(), n.queues.Close(), n.log.Close(false), os.RemoveAll(n.dir))
}

// reset empties the log of a slave, so that it goes on at an offset.
func (p *process) reset(_ context.Context, args *worker.Args, _ *worker.Answer) error {
	start := int64(args.Int("start"))
	if err := p.node.log.Reset(start); err != nil {
		return err
	}
	return p.node.disp.Reset(start)
}
