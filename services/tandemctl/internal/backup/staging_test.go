package backup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// pause is an empty reader that calls a function.
type pause func()

func (p pause) Read([]byte) (int, error) {
	p()
	return 0, io.EOF
}

func TestAKilledRestoreIsMarkedAndCanBeRepeated(t *testing.T) {
	archive, _ := sample(t)
	dir, killed, middle := t.TempDir(), t.TempDir(), bytes.Index(archive, []byte("ijkl"))
	copyFolder := pause(func() {
		if err := os.CopyFS(killed, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		if _, err := Restore(bytes.NewReader(archive), dir, false); !errors.Is(err, vfs.ErrLocked) {
			t.Errorf("a second restore beside the first ends with %v", err)
		}
	})
	paused := io.MultiReader(bytes.NewReader(archive[:middle]), copyFolder, bytes.NewReader(archive[middle:]))
	if _, err := Restore(paused, dir, false); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(killed, shape.RestoringFile)); err != nil {
		t.Errorf("nothing keeps a node from the unfinished folder: %v", err)
	}
	// A restore may also be killed while it moves its folders.
	if err := os.Rename(filepath.Join(killed, staging, tablesDir), filepath.Join(killed, tablesDir)); err != nil {
		t.Fatal(err)
	}
	if _, err := Restore(bytes.NewReader(archive), killed, false); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(killed); len(left) != len(stagedFolders) {
		t.Errorf("the folder has %v, %v", left, err)
	}
}
