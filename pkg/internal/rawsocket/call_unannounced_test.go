//go:build linux && !race && !portable

package rawsocket

import "testing"

func TestLargeCallsAreAnnouncedOrShortened(t *testing.T) {
	small, large := [][]byte{{1}}, [][]byte{{1}, make([]byte, maxUnannounced), {1}}
	read, write := readCall(), writeCall()
	if write.prepare(small, true) || !write.prepare(large, true) {
		t.Error("the large write, and only that one, must be announced")
	}
	if read.prepare(large, true) || len(read.vector) != 2 || read.vector[1].Len != maxUnannounced-1 {
		t.Errorf("the first large read is not shortened: %v", read.vector)
	}
	if read.inBulk = true; !read.prepare(large, true) {
		t.Error("a large read after another one is not announced")
	}
}

func TestAnApplicationsCallsAreAllAnnounced(t *testing.T) {
	read, write := readCall(), writeCall()
	if piece := [][]byte{{1}}; !read.prepare(piece, allowsUnannounced.Load()) || !write.prepare(piece, false) {
		t.Error("a small call is not announced")
	}
}

func TestUnannouncedCallsMoveAllPieces(t *testing.T) {
	AllowUnannouncedCalls()
	defer allowsUnannounced.Store(false)
	TestAllPiecesArriveInOrder(t)
}
