package rig

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCompareStores(t *testing.T) {
	write := func(dir, name, content string) {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const (
		one  = "commitlog/00000000000000000000"
		two  = "commitlog/00000000000000000005"
		tree = "consumequeue/t/0/00000000000000000000"
	)
	zeros := strings.Repeat("\x00", UnitSize)
	entry := strings.Repeat("u", UnitSize)
	a := t.TempDir()
	write(a, one, "abcde")
	write(a, two, "fg\x00\x00\x00")
	write(a, tree, entry+zeros)
	for _, tc := range []struct{ name, file, content, want string }{
		{"behind the ends", two, "fgxyz", ""},
		{"a file made ahead", "commitlog/00000000000000000010", "?", ""},
		{"an empty queue", "consumequeue/t/1/00000000000000000000", zeros, ""},
		{"log", two, "fx\x00\x00\x00", "00000000000000000005: 2 and 2 bytes differ first at byte 1"},
		{"short log", two, "f", "2 and 1 bytes differ"},
		{"unit", tree, strings.Repeat("v", UnitSize), "t/0: 20 and 20 bytes differ"},
		{"one unit more", tree, entry + entry, "20 and 40 bytes differ"},
		{"one queue more", "consumequeue/t/1/00000000000000000000", entry, "only the second has t/1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := t.TempDir()
			write(b, one, "abcde")
			write(b, two, "fg\x00\x00\x00")
			write(b, tree, entry)
			write(b, tc.file, tc.content)
			err := CompareStores(a, b, 0, 7)
			if (err == nil) != (tc.want == "") || !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}
