package lane

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// wantRefused sends an opening and then a read, and checks that the storage neither answers nor reads.
func (r *rig) wantRefused(netConn net.Conn, opening []byte, why string) {
	r.t.Helper()
	defer func() { _ = netConn.Close() }()
	read := readFrame(r.t, readHead{kind: kindGet, timeout: time.Minute}, &storagev1.GetRequest{MaxMessages: 1})
	_, _ = netConn.Write(slices.Concat(opening, read, read)) // The storage may have closed the connection already.
	answer, _ := io.ReadAll(netConn)
	if err := <-r.refusals; len(answer) > 0 || r.laneReads.Load()+r.groups.Load() > 0 ||
		!strings.Contains(err.Error(), why) {
		r.t.Errorf("the opening %q gets %q, and is refused with %v", opening, answer, err)
	}
}

func TestOnlyAnUnusedTicketOfALiveStreamAdmits(t *testing.T) {
	withBothRigs(t, func(t *testing.T, r *rig) {
		ofEndedStream, end := r.readTicket()
		end()
		<-r.ended
		used, cancelUsed := r.readTicket()
		defer cancelUsed()
		r.openWith(used)
		unused, cancelUnused := r.readTicket()
		defer cancelUnused()
		wrong := slices.Clone(unused)
		wrong[ticketSize-1] ^= 1
		for _, tc := range []struct{ opening, why string }{
			{"", "does not speak gRPC"},
			{greeting, "ticket"},
			{greeting + string(make([]byte, ticketSize)), "ticket"},
			{greeting + string(wrong), "ticket"},
			{greeting + string(used), "ticket"},
			{greeting + string(ofEndedStream), "ticket"},
			{"\x01TLANE\x00\x02" + string(unused), "does not speak gRPC"},
		} {
			netConn, err := r.dialer.Dial(t.Context(), r.addr)
			testkit.Must(t, err)
			r.wantRefused(netConn, []byte(tc.opening), tc.why)
		}
		r.openWith(unused)
	})
}

func TestATicketFromTLSDoesNotCountInPlainText(t *testing.T) {
	t.Parallel()
	files := tlsFiles(t)
	files.Mode = grpcx.TLSDial // The port takes both.
	r := startRig(t, files)
	ticket, cancel := r.readTicket()
	defer cancel()
	netConn, err := new(net.Dialer).DialContext(t.Context(), "tcp", r.addr)
	testkit.Must(t, err)
	r.wantRefused(netConn, append([]byte(greeting), ticket...), "ticket")
}

func TestAConnectionWithoutATicketIsClosedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		began := time.Now()
		NewServer(func(net.Conn, error) {}).Accept(far)
		_, _ = io.WriteString(near, greeting)
		if answer, _ := io.ReadAll(near); len(answer) > 0 || time.Since(began) != openingTimeout {
			t.Errorf("the connection ends after %v, with %q", time.Since(began), answer)
		}
	})
}
