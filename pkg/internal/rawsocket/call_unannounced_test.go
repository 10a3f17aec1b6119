//go:build linux && !race && !portable

package rawsocket

import "testing"

func TestLargeCallsAreAnnouncedOrShortened(t *testing.T) {
	small, large := [][]byte{{1}}, [][]byte{{1}, make([]byte, maxUnannounced), {1}}
	read, write := readCall(), writeCall()
	if write.prepare(small) || !write.prepare(large) {
		t.Error("the large write, and only that one, must be announced")
	}
	if read.prepare(large) || len(read.vector) != 2 || read.vector[1].Len != maxUnannounced-1 {
		t.Errorf("the first large read is not shortened: %v", read.vector)
	}
	if read.inBulk = true; !read.prepare(large) {
		t.Error("a large read after another one is not announced")
	}
}
