package app

import (
	"bytes"
	"errors"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// A real broker's folder, with one more queue that has no message in the log, goes on where it was, also on a slave.
func TestAGroupStartsOnAnImportedFolder(t *testing.T) {
	t.Parallel()
	old, dir := testkit.Folder(t, "dledger-mode"), filepath.Join(t.TempDir(), "new", "store")
	testkit.Must(t, os.CopyFS(old+"/consumequeue/Gone/0", os.DirFS(old+"/consumequeue/TopicD/0")))
	before := testkit.Tree(t, old)
	var out bytes.Buffer
	err := runImport(t.Context(), vfs.OS(), []string{old, dir, "-dry-run"}, &out, nil)
	if _, absent := os.Stat(filepath.Dir(dir)); err != nil || absent == nil || !strings.Contains(out.String(), "needs 256") {
		t.Fatalf("a dry run: %v; the new folder: %v\n%s", err, absent, &out)
	}
	err = runImport(t.Context(), vfs.OS(), []string{old, dir}, &out, nil)
	if err != nil || !strings.Contains(out.String(), "12 records; 5 queues") || !maps.Equal(before, testkit.Tree(t, old)) {
		t.Fatalf("%v, or the old folder has changed\n%s", err, &out)
	}

	g := group(t, syncMaster, 1)
	g[0].at(dir).start()
	g[1].cfg.MappedFileSizeCommitLog = 256 << 10
	g[1].start()
	g[0].awaitWritable().awaitSlaves(1)
	g[1].awaitEnd(g[0].end64()) // a slave counts as in sync before it has the whole log
	if got := g[1].queued("TopicD"); len(got) != 3 {
		t.Errorf("the slave has %v", got)
	}
	g[0].stop()
	g[0].start().awaitWritable().awaitSlaves(1)
	for _, topic := range []string{"TopicD", "Gone"} {
		r := g[0].put([]byte("x"), func(r *storagev1.PutRequest) { r.Message.Topic, r.Message.QueueId = topic, new(int32(0)) })
		if r.GetQueueOffset() != 3 {
			t.Errorf("%s goes on with %v", topic, r)
		}
	}
}

func TestTheArgumentsOfAnImport(t *testing.T) {
	t.Parallel()
	old, link := testkit.Folder(t, "dledger-mode"), filepath.Join(t.TempDir(), "link")
	testkit.Must(t, os.Symlink(old, link))
	for text, args := range map[string][]string{
		"takes the old folders": {old},
		"not defined: -force":   {old, "-force", t.TempDir()},
		"is in the old folder":  {old, filepath.Join(link, "a", "b")},
		"no log of a broker":    {testkit.Folder(t, "waiting"), t.TempDir()},
		"is not empty":          {old, testkit.Folder(t, "waiting")},
	} {
		err := runImport(t.Context(), vfs.OS(), args, new(bytes.Buffer), nil)
		if errdefs.As(err) == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%q: got %v, want %q", args, err, text)
		}
	}
	var out bytes.Buffer
	if err := runImport(t.Context(), vfs.OS(), []string{"-h"}, &out, nil); !errors.Is(err, flag.ErrHelp) || out.Len() == 0 {
		t.Errorf("-h: %v, %q", err, &out)
	}
}
