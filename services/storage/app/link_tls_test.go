package app

import (
	"bytes"
	"io"
	"net"
	"sync"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// wiretap keeps all that an upstream sends to its slaves.
type wiretap struct {
	mu    sync.Mutex
	bytes []byte
}

func (c *wiretap) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes = append(c.bytes, p...)
	return len(p), nil
}

func (c *wiretap) find(text []byte) (found bool, of int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Contains(c.bytes, text), len(c.bytes)
}

// tap leads the slaves of n through a wiretap.
func tap(t *testing.T, n *node) *wiretap {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	seen, target := new(wiretap), n.cfg.HAListen
	n.cfg.HAAdvertise = ln.Addr().String()
	t.Cleanup(func() { ln.Close() })
	go func() {
		for slave, err := ln.Accept(); err == nil; slave, err = ln.Accept() {
			upstream, err := net.Dial("tcp", target)
			if err != nil {
				slave.Close()
				continue
			}
			go func() { io.Copy(upstream, slave); upstream.Close() }()
			go func() { io.Copy(io.MultiWriter(seen, slave), upstream); slave.Close() }()
		}
	}()
	return seen
}

// linkTLS sets ha.tls. The gRPC port stays open for the plain text of the test.
func linkTLS(pair, mode string) func(*Config) {
	return func(c *Config) {
		c.TLS = grpcx.TLSSection{CertFile: pair + ".crt", KeyFile: pair + ".key", CAFile: pair + ".crt", Mode: grpcx.TLSAccept}
		c.HA.TLS = mode
	}
}

// TestCaptureOfTheRawLink: bodies are in it unless both ends have TLS.
func TestCaptureOfTheRawLink(t *testing.T) {
	t.Parallel()
	pair, body := servicetest.SelfSigned(t), []byte("card 4111-1111-1111-1111")
	for _, modes := range [][2]string{{tlsOff, tlsPrefer}, {tlsPrefer, tlsOff}, {tlsPrefer, tlsRequire}, {tlsRequire, tlsPrefer}} {
		t.Run(modes[0]+" to "+modes[1], func(t *testing.T) {
			master := alone(t, linkTLS(pair, modes[0]))
			seen := tap(t, master)
			master.start().awaitWritable().put(bytes.Repeat(body, 4000))
			n := follower(t, 1, master, linkTLS(pair, modes[1])).start()
			n.awaitEnd(master.end64())
			master.put(body)
			reported := master.await("the slave in sync", func(st *storagev1.StatusResponse) bool {
				return len(st.GetSlaves()) == 1 && st.GetSlaves()[0].GetInSync()
			}).GetSlaves()[0].GetTls()
			same(t, master, n)
			want := modes[0] != tlsOff && modes[1] != tlsOff
			found, size := seen.find(body)
			t.Logf("%d bytes captured; a body is in them: %v", size, found)
			if found == want || reported != want || size < 4000*len(body) {
				t.Errorf("TLS is wanted: %v, and reported: %v", want, reported)
			}
		})
	}
}

func TestRawLinkThatCannotBeEncrypted(t *testing.T) {
	t.Parallel()
	ours, others := servicetest.SelfSigned(t), servicetest.SelfSigned(t)
	for name, c := range map[string]struct {
		master, slave func(*Config)
		reason        string
	}{
		"the master requires it": {linkTLS(ours, tlsRequire), linkTLS(ours, tlsOff), "TLS_REQUIRED"},
		"the slave requires it":  {linkTLS(ours, tlsOff), linkTLS(ours, tlsRequire), "TLS_REQUIRED"},
		"another authority":      {linkTLS(ours, tlsPrefer), linkTLS(others, tlsPrefer), "TLS_HANDSHAKE"},
	} {
		t.Run(name, func(t *testing.T) {
			master := alone(t, c.master).start().awaitWritable()
			master.fill(3)
			n := follower(t, 1, master, c.slave).start()
			n.await(c.reason, func(st *storagev1.StatusResponse) bool {
				return st.GetUpstream().GetReason() == c.reason && st.GetUpstream().GetRemedy() != ""
			})
			if end := n.end64(); end != 0 {
				t.Errorf("the slave has %d bytes", end)
			}
		})
	}
}

// TestTLSIsSwitchedOnNodeByNode: each step leaves the two nodes able to replicate.
func TestTLSIsSwitchedOnNodeByNode(t *testing.T) {
	t.Parallel()
	pair, g := servicetest.SelfSigned(t), group(t, syncMaster, 1)
	for _, n := range g {
		n.start()
	}
	g[0].awaitWritable().awaitSlaves(1)
	for _, round := range [][2]string{{grpcx.TLSAccept, tlsPrefer}, {grpcx.TLSDial, tlsPrefer}, {grpcx.TLSRequire, tlsRequire}} {
		for _, n := range g {
			n.halt()
			if n != g[0] {
				g[0].awaitSlaves(0) // else the old link could be taken for the new one
			}
			n.secure(t, pair)
			n.cfg.TLS.Mode, n.cfg.HA.TLS = round[0], round[1]
			n.start()
			if round[0] == grpcx.TLSRequire {
				n.encrypt(t, pair)
			}
			g[0].awaitWritable().awaitSlaves(1)
			g[0].fill(3)
		}
	}
	same(t, g[0], g[1])
}
