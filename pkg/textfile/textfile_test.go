package textfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const want = "a: é\nb: 消息\n"
	wide := func(order unicode.Endianness) string {
		text, _ := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(want, "\n", "\r\n"))
		return text
	}
	for _, content := range []string{
		want, "\ufeff" + want, "\ufeff\ufeff" + want, strings.ReplaceAll(want, "\n", "\r"), "a: é\r\n\ufeffb: 消息\n",
		wide(unicode.LittleEndian), wide(unicode.BigEndian),
	} {
		if got, err := Decode([]byte(content)); err != nil || got != want {
			t.Errorf("%q: %q, %v", content, got, err)
		}
	}
	for _, content := range []string{"", "a", "Latin-1: \xe9"} {
		if got, err := Decode([]byte(content)); err != nil || got != content {
			t.Errorf("%q: %q, %v", content, got, err)
		}
	}
	_, err := Decode([]byte(want + wide(unicode.LittleEndian)))
	if !strings.HasPrefix(fmt.Sprint(err), "line 3 is no text") {
		t.Errorf("UTF-16 after UTF-8: %v", err)
	}
}

func TestALargeFileIsRefusedAndNotTruncated(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte("abc\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(name, 5); err != nil || got != "abc\n" {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := Read(name, 4); !strings.Contains(fmt.Sprint(err), "larger than 4 bytes") {
		t.Error(err)
	}
}
