package lineage

import (
	"bytes"
	"encoding/hex"
	"log/slog"
	"math"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

var quiet = slog.New(slog.DiscardHandler)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestShared(t *testing.T) {
	l := List{{1, 50, 7}, {3, 200, 7}, {6, 300, 7}}
	for name, c := range map[string]struct {
		epoch int64
		known List
		want  int64
	}{
		"the present epoch":      {6, l, math.MaxInt64},
		"the same, by number":    {6, nil, math.MaxInt64},
		"an earlier epoch":       {1, l[:1], 200},
		"earlier, by number":     {1, nil, 200},
		"RocketMQ's":             {0, nil, 50},
		"an empty epoch":         {4, List{l[1], {4, 300, 7}}, 300},
		"empty, by number":       {4, nil, 300},
		"a branch":               {5, List{l[0], {2, 100, 7}, {5, 400, 7}}, 100},
		"a longer branch":        {5, List{l[0], {5, 400, 7}}, 200},
		"the number, another id": {6, List{l[1], {6, 300, 8}}, 300},
		"no common epoch":        {2, List{{2, 30, 7}}, 30},
	} {
		if got := l.Shared(c.epoch, []List{c.known}); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestFileKeepsWhatIsUsed(t *testing.T) {
	fsys := memfs.New()
	f := Open(fsys, "/", func(epoch int64) bool { return epoch == 2 }, quiet)
	var l List
	for epoch := range int64(maxTail + 3) {
		l = append(l, Entry{epoch + 1, 10 * epoch, math.MaxUint64})
		must(t, f.Save(l))
	}
	got := Open(fsys.CrashClone(memfs.OnlySynced), "/", nil, quiet).All()
	if want := []List{l[:2], l[3:]}; !reflect.DeepEqual(got, want) {
		t.Errorf("after a crash: %v, want %v", got, want)
	}
}

func TestBrokenFileIsLogged(t *testing.T) {
	fsys := memfs.New()
	must(t, durable.WriteChecked(fsys, "/lineage", []byte("[[")))
	var log bytes.Buffer
	if f := Open(fsys, "/", nil, slog.New(slog.NewTextHandler(&log, nil))); f.All() != nil || log.Len() == 0 {
		t.Errorf("read %v, logged %q", f.All(), &log)
	}
}

func TestFormatExample(t *testing.T) {
	doc, err := os.ReadFile("FORMAT.md")
	must(t, err)
	fsys := memfs.New()
	must(t, Open(fsys, "/", nil, quiet).Save(List{{1, 0, 7}}))
	got, err := durable.ReadFile(fsys, "/lineage")
	must(t, err)
	block := regexp.MustCompile("(?s)```hex\n(.*?)```").FindSubmatch(doc)[1]
	if want := strings.Join(strings.Fields(string(block)), ""); hex.EncodeToString(got) != want {
		t.Errorf("written is %x, FORMAT.md has %s", got, want)
	}
}
