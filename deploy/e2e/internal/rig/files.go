package rig

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
)

// UnitSize is the size of an entry in a queue file: offset, size, hash of the tag.
const UnitSize = 20

// readUnits returns a queue file without the hole at its end, and its size. To read such holes takes seconds.
func readUnits(path string) (b []byte, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close() //nolint:errcheck // only read
	size = must.Get(f.Seek(0, io.SeekEnd))
	var end int64
	for {
		data, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		}
		end = must.Get(f.Seek(must.Get(data, err), unix.SEEK_HOLE))
	}
	b = make([]byte, min(size, (end+UnitSize-1)/UnitSize*UnitSize))
	_, err = f.ReadAt(b, 0)
	return b, size, err
}

// QueueUnits returns the units of each queue of a store by topic/queue, from an offset of the log to the last unit.
func QueueUnits(store string, from int64) map[string][]byte {
	out, root := map[string][]byte{}, filepath.Join(store, "consumequeue")
	blank := map[string]int64{} // the hole at the end of a queue's newest file
	must.Do(filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		queue := must.Get(filepath.Rel(root, filepath.Dir(path)))
		b, size, err := readUnits(path)
		out[queue] = append(append(out[queue], make([]byte, blank[queue])...), b...)
		blank[queue] = size - int64(len(b))
		if errors.Is(err, fs.ErrNotExist) {
			return nil // retention has just removed it
		}
		return err
	}))
	none := make([]byte, UnitSize)
	for queue, b := range out {
		for bytes.HasSuffix(b, none) {
			b = b[:len(b)-UnitSize]
		}
		for len(b) >= UnitSize && int64(binary.BigEndian.Uint64(b)) < from {
			b = b[UnitSize:]
		}
		out[queue] = b
		if len(b) == 0 {
			delete(out, queue)
		}
	}
	return out
}

// Unpack unpacks a .tar.gz file into the new folder dir, with further flags of tar.
func Unpack(ctx context.Context, archive, dir string, flags ...string) {
	must.Do(os.MkdirAll(dir, 0o755))
	must.Get(cluster.Output(ctx, "", append([]string{"tar", "-xzf", archive, "-C", dir}, flags...)...))
}

// Fetch returns the page at a URL.
func Fetch(ctx context.Context, url string) (string, error) {
	resp, err := http.DefaultClient.Do(must.Get(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() //nolint:errcheck // only read
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}
