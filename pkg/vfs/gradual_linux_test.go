//go:build !portable

package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAFileWithoutANameIsFreedGradually(t *testing.T) {
	const size = 3*freeStep + 1
	name, link := filepath.Join(t.TempDir(), "file"), filepath.Join(t.TempDir(), "link")
	f, err := OS().OpenFile(name, os.O_RDWR|os.O_CREATE, FileMode)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := errors.Join(f.Truncate(size), os.Link(name, link)); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		removed string
		left    int64
	}{{name, size}, {link, freeStep}} {
		if err := os.Remove(step.removed); err != nil {
			t.Fatal(err)
		}
		FreeGradually(f)
		if left, err := f.Size(); err != nil || left != step.left {
			t.Errorf("without %s, the file has %d bytes, want %d: %v", step.removed, left, step.left, err)
		}
	}
}
