package replication_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
	"github.com/tandemlog/tandem/services/storage/internal/replication/link"
)

// longLog is a log that ends at 1 TiB and is never read.
func longLog() *memLog {
	l := newLog(0, 1<<30)
	l.written = watermark.New(1 << 40)
	return l
}

// TestOtherProtocolsAreNoReports: on a log beyond 4 GiB the first bytes of many a protocol are an offset that a slave could have.
func TestOtherProtocolsAreNoReports(t *testing.T) {
	ints := func(values ...any) []byte {
		var b []byte
		for _, v := range values {
			b, _ = binary.Append(b, binary.BigEndian, v)
		}
		return b
	}
	request := `{"code":34,"language":"JAVA","opaque":0,"version":407}`
	for name, tc := range map[string]struct {
		first  []byte
		reason string
	}{
		"controller mode":               {ints(int32(1), int16(0), int16(0), int64(2)), "controller_mode"},
		"controller mode, both flags":   {ints(int32(1), int16(1), int16(1), int64(2)), "controller_mode"},
		"controller mode of 5.0":        {append(ints(int32(1), int16(0), int16(0), int32(15)), "127.0.0.1:10911"...), "controller_mode"},
		"controller mode, a transfer":   {ints(int32(2), int64(1<<33)), "unknown"},
		"remoting":                      {append(ints(int32(4+len(request)), int32(len(request))), request...), "remoting"},
		"remoting with a binary header": {append(ints(int32(25), int32(1<<24|21)), make([]byte, 21)...), "remoting"},
		"Postgres with TLS":             {ints(int32(8), int32(80877103)), "unknown"},
		"ZooKeeper":                     {append(ints(int32(45), int32(0)), make([]byte, 41)...), "unknown"},
		"Kafka":                         {append(ints(int32(30), int16(18), int16(3), int32(1)), make([]byte, 22)...), "unknown"},
	} {
		for _, size := range []int{len(tc.first), 8, 4} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var log bytes.Buffer
					b := newBubble(t, longLog(), replication.MasterOptions{LegacySlaves: true, Log: slog.New(slog.NewTextHandler(&log, nil))})
					s := b.knock()
					_ = s.TrySend(testkit.Every(tc.first, size)...) // closed early
					if n := s.AwaitClose(); n != 0 || b.m.BadFirsts() != 1 || len(b.m.Slaves()) != 0 || b.m.InSync() != 0 {
						t.Errorf("%d frames, %d bad firsts, slaves %+v", n, b.m.BadFirsts(), b.m.Slaves())
					}
					synctest.Wait()
					if got := log.String(); !strings.Contains(got, "reason="+tc.reason+" ") || strings.Contains(got, `remedy=""`) ||
						tc.reason == "controller_mode" && !strings.Contains(got, "enableControllerMode=false") {
						t.Errorf("reported: %s", got)
					}
				})
			})
		}
	}
}

// TestAPlainSlaveAtAnyOffset: a report is one also where another protocol could begin with the same bytes.
func TestAPlainSlaveAtAnyOffset(t *testing.T) {
	for _, end := range []int64{1 << 32, 1<<32 + 1<<16 + 1, 200<<32 + 100, 1 << 40} {
		for _, reports := range [][]int64{{end}, {end, end}} { // twice where this node was late
			synctest.Test(t, func(t *testing.T) {
				l := longLog()
				l.written = watermark.New(end)
				b := newBubble(t, l, replication.MasterOptions{LegacySlaves: true})
				s := b.knock()
				s.Report(reports...)
				if f := s.Next(); f.Offset != end || len(f.Body) != 0 {
					t.Errorf("%d: %d bytes at %d", end, len(f.Body), f.Offset)
				}
			})
		}
	}
}

// TestLegacyPeersKeepOthersOut, however an address is spelt. An empty list admits nobody.
func TestLegacyPeersKeepOthersOut(t *testing.T) {
	for peer, want := range map[string]bool{
		"127.0.0.1": true, "::ffff:127.0.0.1": true, "10.0.0.1": false, "::1": false, "": false,
	} {
		o := replication.MasterOptions{LegacySlaves: true}
		if peer != "" {
			o.LegacyPeers = []netip.Addr{netip.MustParseAddr(peer)}
		}
		m := replication.NewMaster(o, filled(100, 200, 1000))
		m.Open(0)
		ln := listen(t)
		serve(t, m, ln)
		s := testkit.DialSlave(t, ln.Addr().String())
		s.Report(0)
		if want {
			s.ReadTo(100)
		} else if n := s.AwaitClose(); n != 0 || m.BadFirsts() != 1 || len(m.Slaves()) != 0 {
			t.Errorf("%s: %d frames, slaves %+v", peer, n, m.Slaves())
		}
	}
}

// controllerMaster reads as RocketMQ's master in controller mode does: 12 bytes at least, whose first four are a state. It returns
// what came.
func controllerMaster(s *testkit.MasterSession) []byte {
	b := s.Read(12)
	if state := binary.BigEndian.Uint32(b); state == 0 || state > 2 {
		s.Close()
	}
	return b
}

// TestAControllerModeMasterGetsNothingButZeros, whatever the local end is: 2 in the first four bytes would be an acknowledgement.
func TestAControllerModeMasterGetsNothingButZeros(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := newLog(0, 1<<30)
		sink.written = watermark.New(2<<32 + 12345)
		d, s := dialSlave(t, sink, replication.SlaveOptions{}, replication.StreamArgs{Probe: true})
		if got := controllerMaster(s); !bytes.Equal(got, make([]byte, 12)) {
			t.Errorf("it got %x", got)
		}
		if err := <-d.done; !errors.Is(err, replication.ErrControllerMode) {
			t.Errorf("ended with %v", err)
		}
		if st := d.slave.Status(); st.Reason != "CONTROLLER_MODE" || !strings.Contains(st.Remedy, "enableControllerMode=false") || st.Connects != 0 {
			t.Errorf("%+v", st)
		}
	})
}

// TestAPlainMasterIsKnownByAnyFrame: one with an empty log has nothing to send but heartbeats.
func TestAPlainMasterIsKnownByAnyFrame(t *testing.T) {
	for name, late := range map[string]bool{"at once": false, "after the second report": true} {
		t.Run(name, func(t *testing.T) {
			m := testkit.ListenMaster(t)
			slave := replication.NewSlave(replication.SlaveOptions{}, newLog(200, 1000))
			done := make(chan error, 1)
			go func() {
				done <- slave.Pull(t.Context(), replication.StreamArgs{Addr: m.Addr(), Probe: true, EmptyReport: 1})
			}()
			s := m.Accept()
			if late {
				s.Report()
			}
			if r := s.Report(); r != 0 {
				t.Errorf("it asks with %d", r)
			}
			newest := int64(1000)
			if late {
				newest = 0
			}
			s.SendFrame(testkit.Frame{Offset: newest})
			s.AwaitClose()
			s = m.Accept()
			if got := s.Report(); got != min(newest, 1) { // 0 would bring the newest file alone
				t.Errorf("the link begins with %d", got)
			}
			s.Close()
			if err := <-done; !errors.Is(err, link.ErrPeerClosed) {
				t.Errorf("ended with %v", err)
			}
		})
	}
}
