package keyindex

import (
	"os"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// keepTime is how long a file stays open after a search. A search notices a removed file that much later.
const keepTime = 100 * time.Millisecond

// keptFile passes an open file from one search to the next, because opening it costs more than searching it. Its
// methods may be called concurrently.
type keptFile struct {
	mu   sync.Mutex
	name string
	idle vfs.File // It is nil while a search has the file, and after keepTime.

	isClosingScheduled bool
}

// read calls use with a file of the folder.
func (k *keptFile) read(d folder, name string, use func(vfs.File) error) (err error) {
	f := k.take(name)
	if f == nil {
		if f, err = d.open(name, os.O_RDONLY); err != nil {
			return err
		}
	}
	if err = use(d.lock.Guard(f)); err != nil || !k.keep(name, f) {
		_ = f.Close() // Nothing was written.
	}
	return err
}

func (k *keptFile) take(name string) (f vfs.File) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.name == name {
		f, k.idle = k.idle, nil
	}
	return f
}

// keep reports false if another file is kept. A search begins with the newest file, so that one is preferred.
func (k *keptFile) keep(name string, f vfs.File) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.idle != nil {
		return false
	}
	k.name, k.idle = name, f
	if !k.isClosingScheduled {
		k.isClosingScheduled = true
		time.AfterFunc(keepTime, k.closeIdle)
	}
	return true
}

func (k *keptFile) closeIdle() {
	k.mu.Lock()
	f := k.idle
	k.idle, k.isClosingScheduled = nil, false
	k.mu.Unlock()
	if f != nil {
		_ = f.Close() // Nothing was written.
	}
}
