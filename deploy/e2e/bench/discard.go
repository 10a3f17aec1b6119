package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// The floods of a run write hundreds of GB that no client reads. Retention would remove the backlogs with them, and works
// differently in the two systems. So the bench frees their blocks by itself, in the same way for both.

// logEnd sends a message, and returns its offset in the log.
func (s *site) logEnd(ctx context.Context) int64 {
	ctx, leave := withPatience(ctx)
	defer leave()
	return must.Get(s.producer(ctx, 1, sendTopic).Place())
}

// noteUnread notes that the log has only messages that no client reads, from an offset to its present end. They are
// discarded when the servers have become idle, and have thus built their queues and indexes.
func (s *site) noteUnread(ctx context.Context, from int64) {
	s.unread = append(s.unread, span{from, s.logEnd(ctx)})
}

// discard punches a hole into the log of each node. The last MiBs stay, as new messages are written next to them.
func (s *site) discard(unread span) {
	from, to := (unread.from+hugePage-1)&^(hugePage-1), unread.to&^(hugePage-1)-hugePage
	for from < to {
		first := from / putFile * putFile // a file is named after its first offset
		length := min(to, first+putFile) - from
		for _, n := range s.nodes {
			f := must.Get(os.OpenFile(filepath.Join(n.dir, "commitlog", fmt.Sprintf("%020d", first)), os.O_WRONLY, 0))
			err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, from-first, length)
			must.Dof(errors.Join(err, f.Close()), "free a part of %s", f.Name())
		}
		from += length
	}
}
