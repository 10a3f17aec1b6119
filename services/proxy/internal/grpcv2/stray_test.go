package grpcv2

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/peer"
)

// The proxy that the producer has tried in between may have been isolated too, and may serve again by now.
func TestAProducerWhoseSendsKeepFailingIsSentOnAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Server
		ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}})
		var sentOnAt []int
		for second := range 70 {
			s.noteFailedSend(ctx)
			if len(s.TakeStrayProducers(true)) > 0 {
				sentOnAt = append(sentOnAt, second)
			}
			synctest.Sleep(time.Second)
		}
		if want := []int{0, 30, 60}; !slices.Equal(sentOnAt, want) {
			t.Errorf("the producer is sent on after %v seconds, want %v", sentOnAt, want)
		}
	})
}
