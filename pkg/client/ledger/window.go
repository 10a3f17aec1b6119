package ledger

import (
	"context"
	"fmt"
)

// largeWindow bounds the bytes of a client's large appends that are under way. Concurrent calls share the link evenly,
// so without a bound all their tries would time out together, again and again. A link of 5 MB/s carries this much
// within defaultTry.
const largeWindow = 8 << 20

// awaitWindow waits until an append may begin its tries, and returns the bytes that it must release afterwards.
// Small appends do not wait behind large ones.
func (c *Client) awaitWindow(ctx context.Context, bodies [][]byte) (int64, error) {
	size := int64(0)
	for _, body := range bodies {
		size += int64(len(body))
	}
	if size <= largestShared {
		return 0, nil
	}
	size = min(size, largeWindow)
	if err := c.window.Acquire(ctx, size); err != nil {
		return 0, fmt.Errorf("wait for earlier large appends: %w", err)
	}
	return size, nil
}
