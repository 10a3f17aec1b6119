package queuefile

import (
	"bytes"
	"encoding/hex"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

var example = UnitRange{Key{"T", 1}, 4, 5}

func TestShelfExample(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fsys := memfs.New()
	check(durable.MkdirAll(fsys, "/s/tandem"))
	s, _, err := OpenPackedFile(fsys, "/s", os.O_RDWR)
	check(err)
	_, err = s.Add([]QueueToPack{{example, func(b []byte, _ int64) error {
		AppendUnit(b[:0], Unit{LogOffset: 1024, Size: 144})
		return nil
	}}})
	check(err)
	check(s.Close())
	text, err := os.ReadFile("../FORMAT.md")
	check(err)
	dump := regexp.MustCompile(`(?m)^    54534831 .*\n.*`).Find(text)
	want, err := hex.DecodeString(strings.Join(strings.Fields(string(dump)), ""))
	check(err)
	if got, err := durable.ReadFile(fsys, "/s/"+PackedFileName); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file has %x, want %x: %v", got, want, err)
	}
}

func FuzzHeader(f *testing.F) {
	f.Add(example.packedHeader())
	f.Add(example.packedHeader()[:packedHeaderSize])
	f.Add(UnitRange{Key{"T", 1}, 5, 4}.packedHeader())
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, ok := parseHeader(b); ok && (!bytes.HasPrefix(b, e.packedHeader()) ||
			e.PackedSize() <= packedHeaderSize) {
			t.Errorf("%x was read as %+v", b, e)
		}
	})
}
