package commitlog_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// TestNoDescriptorForTheNextFile: when others hold all descriptors the append that needs a file is refused, and the next one
// works as soon as there are some. How many are left when the log needs its file makes no difference.
func TestNoDescriptorForTheNextFile(t *testing.T) {
	for free := range 6 {
		for _, o := range []commitlog.Options{options(), syncOptions()} {
			l, _, err := commitlog.Open(vfs.OS(), t.TempDir(), o)
			testkit.Must(t, err)
			put(t, l, sized(0, fileSize/2))
			lift := testkit.LimitDescriptors(t, free)
			for i := 1; err == nil && i < 100; i++ {
				_, err = appendOne(l, sized(i, fileSize/2))
			}
			if !errors.Is(err, vfs.ErrNoDescriptor) || l.Err() != nil {
				t.Errorf("%d free: refused with %v, fault %v", free, err, l.Err())
			}
			flushNow(t, l)
			before := contents(t, l)
			lift()
			put(t, l, sized(100, fileSize/2))
			if !bytes.Equal(contents(t, l)[:len(before)], before) {
				t.Errorf("%d free: the log has changed", free)
			}
			closeLog(t, l, true)
		}
	}
}
