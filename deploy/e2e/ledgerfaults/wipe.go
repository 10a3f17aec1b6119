package ledgerfaults

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// wipe kills a node and starts it on an empty folder.
func (c *group) wipe(id int) error {
	defer c.start(id)
	c.folders.Lock()
	defer c.folders.Unlock()
	n := c.nodes[id]
	n.Kill()
	var errs []error
	for _, pattern := range []string{"data", "index", "tandem", "currterm*", "checkpoint*"} { // not what fills the disk
		names, _ := filepath.Glob(filepath.Join(n.Dir, pattern)) // the patterns are sound
		for _, name := range names {
			errs = append(errs, os.RemoveAll(name))
		}
	}
	return errors.Join(errs...)
}

// loseDisk wipes a member. With a relapse it is killed when it has joined its leader, and again as soon as its disk has
// the vote. The leader is killed with it then, so that this vote decides.
func (c *group) loseDisk(ctx context.Context, f fault, id int) error {
	if err := c.wipe(id); err != nil || f.Kind != relapse {
		return err
	}
	wait, cancel := context.WithTimeout(ctx, f.Lasts+2*c.most)
	defer cancel()
	c.awaitSaved(wait, id, `"group"`)
	c.nodes[id].Kill()
	c.start(id)
	if !c.awaitSaved(wait, id, `"voter":true`) {
		return nil // other faults are in the way
	}
	c.nodes[id].Kill()
	leader, _, _ := c.leader(ctx)
	c.nodes[leader].Kill()
	c.start(id)
	backoff.Sleep(ctx, 2*c.most)
	c.start(leader)
	return nil
}

// awaitSaved waits until a node's promises have a text in them.
func (c *group) awaitSaved(ctx context.Context, id int, text string) bool {
	for more := true; more; more = backoff.Sleep(ctx, 100*time.Microsecond) {
		saved, _ := os.ReadFile(filepath.Join(c.nodes[id].Dir, "tandem", "hard")) // it is not there at first
		if bytes.Contains(saved, []byte(text)) {
			return true
		}
	}
	return false
}
