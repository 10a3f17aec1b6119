package epochfile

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
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

var quiet = slog.New(slog.DiscardHandler)

func TestFileKeepsWhatIsUsed(t *testing.T) {
	fsys := memfs.New()
	f := OpenHistories(fsys, "/", func(epoch int64) bool { return epoch == 2 }, quiet)
	var l epochs.History
	for epoch := range int64(epochs.MaxTail + 3) {
		l = append(l, epochs.Entry{Epoch: epoch + 1, Start: 10 * epoch, ID: math.MaxUint64})
		testkit.Must(t, f.Save(l))
	}
	got := OpenHistories(fsys.CrashClone(memfs.OnlySynced), "/", nil, quiet).All()
	if want := []epochs.History{l[:2], l[3:]}; !reflect.DeepEqual(got, want) {
		t.Errorf("after a crash: %v, want %v", got, want)
	}
}

func TestBrokenFileIsLogged(t *testing.T) {
	fsys := memfs.New()
	testkit.Must(t, durable.WriteChecked(fsys, "/lineage", []byte("[[")))
	var log bytes.Buffer
	if f := OpenHistories(fsys, "/", nil, slog.New(slog.NewTextHandler(&log, nil))); f.All() != nil || log.Len() == 0 {
		t.Errorf("read %v, logged %q", f.All(), &log)
	}
}

func TestFormatExampleOfHistories(t *testing.T) {
	doc, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	fsys := memfs.New()
	testkit.Must(t, OpenHistories(fsys, "/", nil, quiet).Save(epochs.History{{Epoch: 1, ID: 7}}))
	got, err := durable.ReadFile(fsys, "/lineage")
	testkit.Must(t, err)
	block := regexp.MustCompile("(?s)```hex\n(.*?)```").FindAllSubmatch(doc, -1)[1][1]
	if want := strings.Join(strings.Fields(string(block)), ""); hex.EncodeToString(got) != want {
		t.Errorf("written is %x, FORMAT.md has %s", got, want)
	}
}
