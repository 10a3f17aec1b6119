package backup

import (
	"errors"
	"io"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// staging is the folder below the target in which the files wait until all of them are checked.
const staging = "restore.tmp"

// stagedFolders are the folders that a restore fills in the staging folder, and then moves to the target.
var stagedFolders = []string{newfolder.OwnDir, tablesDir, newfolder.LogDir}

// checkTarget accepts a folder that is missing or empty, or that the interrupted restore of a backup has left.
func checkTarget(disk vfs.FS, dir string) error {
	own := []string{staging, shape.RestoringFile}
	if _, err := disk.Stat(filepath.Join(dir, shape.RestoringFile)); err == nil {
		own = append(own, stagedFolders...)
	}
	return newfolder.CheckEmpty(disk, dir, own...)
}

// lockStaging checks the target, and keeps other restores out of it.
func lockStaging(disk vfs.FS, dir string) (io.Closer, error) {
	if err := checkTarget(disk, dir); err != nil {
		return nil, err
	}
	if err := durable.MkdirAll(disk, filepath.Join(dir, staging)); err != nil {
		return nil, err
	}
	lock, err := disk.Lock(filepath.Join(dir, staging, "lock"))
	if err != nil {
		return nil, err
	}
	if err := checkTarget(disk, dir); err != nil { // Another restore may have finished before the lock was taken.
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// beginStaging removes what an interrupted restore has left, and marks the target so that no node starts on it.
func beginStaging(disk vfs.FS, dir string) error {
	stage, mark := filepath.Join(dir, staging), filepath.Join(dir, shape.RestoringFile)
	if err := errors.Join(removeStagedFolders(disk, dir), removeStagedFolders(disk, stage)); err != nil {
		return err
	}
	err := errors.Join(disk.RemoveAll(mark), writeFile(mark, 0, strings.NewReader("")), disk.SyncDir(dir))
	for _, name := range stagedFolders {
		err = errors.Join(err, durable.MkdirAll(disk, filepath.Join(stage, name)))
	}
	return err
}

// endStaging releases the lock, and leaves the target either complete or empty. The mark stays if that fails.
func endStaging(disk vfs.FS, dir string, lock io.Closer, complete bool) (err error) {
	stage := filepath.Join(dir, staging)
	if !complete {
		err = errors.Join(removeStagedFolders(disk, dir), removeStagedFolders(disk, stage))
	}
	if err = errors.Join(err, disk.SyncDir(dir)); err == nil {
		err = disk.RemoveAll(filepath.Join(dir, shape.RestoringFile))
	}
	return errors.Join(err, lock.Close(), disk.RemoveAll(stage), disk.SyncDir(dir))
}

func removeStagedFolders(disk vfs.FS, dir string) (err error) {
	for _, name := range stagedFolders {
		err = errors.Join(err, disk.RemoveAll(filepath.Join(dir, name)))
	}
	return err
}
