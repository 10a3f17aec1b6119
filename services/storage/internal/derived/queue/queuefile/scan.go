package queuefile

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// Folder is one queue's folder as found on disk.
type Folder struct {
	Topic   string
	QueueID int32
	Files   []FileInfo
}

// FileInfo is the byte offset and the size of a queue's file.
type FileInfo struct{ Start, Size int64 }

func (d *Folder) filePath(f FileInfo) string {
	return filepath.Join(d.Topic, strconv.Itoa(int(d.QueueID)), mappedfile.Name(f.Start))
}

// Scan lists all queue files below dir, which need not exist. foreign counts other names and illegal topics.
func Scan(fsys vfs.FS, dir string, legal func(topic string) bool) (found []Folder, foreign int, err error) {
	topics, err := listDir(fsys, dir)
	if err != nil {
		return nil, 0, err
	}
	var others atomic.Int64
	others.Add(int64(len(topics)))
	topics = slices.DeleteFunc(topics, func(t vfs.Info) bool { return !t.Dir || !legal(t.Name) })
	others.Add(-int64(len(topics)))
	ofTopic := make([][]Folder, len(topics))
	err = ForEachParallel(len(topics), func(i int) error {
		ids, err := listDir(fsys, filepath.Join(dir, topics[i].Name))
		for _, e := range ids {
			id, err := strconv.ParseInt(e.Name, 10, 32)
			if !e.Dir || err != nil || id < 0 || strconv.FormatInt(id, 10) != e.Name {
				others.Add(1)
				continue
			}
			ofTopic[i] = append(ofTopic[i], Folder{Topic: topics[i].Name, QueueID: int32(id)})
		}
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	found = slices.Concat(ofTopic...)
	err = ForEachParallel(len(found), func(i int) error {
		d := &found[i]
		n, err := d.scan(fsys, filepath.Join(dir, d.Topic, strconv.Itoa(int(d.QueueID))))
		others.Add(int64(n))
		return err
	})
	return slices.DeleteFunc(found, func(d Folder) bool { return len(d.Files) == 0 }), int(others.Load()), err
}

func (d *Folder) scan(fsys vfs.FS, dir string) (foreign int, err error) {
	files, err := listDir(fsys, dir)
	if err != nil {
		return 0, err
	}
	for _, e := range files {
		start, ok := mappedfile.ParseName(e.Name)
		if !ok || e.Dir {
			foreign++
			continue
		}
		d.Files = append(d.Files, FileInfo{start, e.Size})
	}
	return foreign, nil
}

func listDir(fsys vfs.FS, dir string) ([]vfs.Info, error) {
	infos, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list queue files: %w", err)
	}
	return infos, nil
}

// ChooseFileSize returns the length that queue files have: the longest file's, or what is remembered, else what is
// configured; 0 when nothing says so. It must be a multiple of unit, and what is configured must agree. Shorter files
// are what a crash leaves behind.
func ChooseFileSize(found []Folder, configured, remembered, unit int64) (int64, error) {
	size, longest := remembered, "the summary"
	for _, d := range found {
		for _, f := range d.Files {
			if f.Size > size {
				size, longest = f.Size, d.filePath(f)
			}
		}
	}
	if size == 0 {
		size, longest = configured, "the config"
	}
	if size < 0 || size%unit != 0 || (configured != 0 && configured != size) {
		return 0, ErrSize.With("file", longest).With("size", size).With("configured", configured).
			WithRemedy("leave the queue file size out of the config to take that of the files, a multiple of %d", unit)
	}
	for _, d := range found {
		for _, f := range d.Files {
			if size > 0 && f.Start%size != 0 {
				return 0, ErrSize.With("file", d.filePath(f)).With("want", size).
					WithMsg("a queue file's name is no multiple of the file size").
					WithRemedy("move the file away; the queue of a plain topic is built from the log")
			}
		}
	}
	return size, nil
}
