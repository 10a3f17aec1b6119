package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// Frames of a stream, bytes.
const (
	plainFrame   = 32 << 10 // what a RocketMQ slave gets
	grantedFrame = 256 << 10
)

// catchUp measures how fast an empty slave gets the log of its master. cached: the pages of the slave's file are in the
// page cache.
func catchUp(frame int, cached bool, security cluster.Security) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		g := shared(&v.inPart, fmt.Sprint("catch-up", security, v.name), func() *storages {
			g := v.startStorages(ctx, &v.inPart, layout{1, defaultFile, security})
			g.fill(ctx, v.streamMiB<<20)
			must.Do(wipe(g.Nodes[1]))
			return g
		})
		slave := g.Nodes[1]
		v.inProbe.atEnd(func() error { return wipe(slave) })
		if cached {
			touch(filepath.Join(slave.Dir, "commitlog"))
		}
		// Also the zeros of touch: a slave that flushed them would be measured with twice the bytes.
		syscall.Sync()
		slave.Set(cluster.Storage, fmt.Sprint("ha.frameSize=", frame))
		must.Do(slave.Storage().Start())
		return g.follow(ctx, v, name)
	}
}

func wipe(n *cluster.Node) error {
	n.Storage().Kill()
	return os.RemoveAll(n.Dir)
}

// touch writes zeros into the file that a log begins with.
func touch(dir string) {
	must.Do(os.MkdirAll(dir, 0o755))
	f := must.Get(os.Create(filepath.Join(dir, fmt.Sprintf("%020d", 0))))
	zeros := make([]byte, 1<<20)
	for range defaultFile / len(zeros) {
		must.Get(f.Write(zeros))
	}
	must.Do(f.Close())
}

// follow measures between two statuses of a slave that catches up. Both lie within the stream, so that neither the
// start of the process nor the pause between two statuses counts.
func (g *storages) follow(ctx context.Context, v *revision, name string) figures {
	admin := storagev1.NewStorageAdminServiceClient(must.Get(g.Dial(g.Addrs[1])))
	beyond := func(offset int64) (written int64) {
		must.Do(g.Await(ctx, fmt.Sprint("a slave beyond offset ", offset), func() bool {
			s, _ := admin.Status(ctx, &storagev1.StatusRequest{}) // it starts
			written = s.GetWatermarks().GetWrittenOffset()
			return written > offset
		}))
		return written
	}
	from, most := beyond(0), int64(v.streamMiB<<20)/10*9
	must.Hold(from <= most, "the slave has caught up before its first status: raise -stream-mib")
	return v.watched(name, time.Second, g.processes, func() (worker.Answer, error) {
		began := time.Now()
		return transferred(beyond(most)-from, began), nil
	})
}

func transferred(bytes int64, since time.Time) worker.Answer {
	mb := float64(bytes) / 1e6
	return worker.Answer{Number: figures{"GB": mb / 1e3, mbPerSecond: mb / time.Since(since).Seconds()}}
}

// plainStream measures a TCP stream whose ends, both in this process, do nothing else.
func plainStream(encrypted bool) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		var sender sync.WaitGroup
		v.inProbe.atEnd(func() error { sender.Wait(); return nil }) // it ends with the connection
		from, to := v.connect(ctx)
		if encrypted {
			from, to = encrypt(from, to, v.folder(&v.inProbe))
		}
		source, piece := make([]byte, 8<<20), make([]byte, grantedFrame)
		for i := range source {
			source[i] = byte(i)
		}
		sender.Go(func() {
			var err error
			for at := 0; err == nil; at = (at + len(piece)) % len(source) {
				_, err = from.Write(source[at:][:len(piece)])
			}
		})
		return v.watched(name, v.time, processes{"stream": self}, func() (_ worker.Answer, err error) {
			began, got := time.Now(), int64(0)
			for n := 0; err == nil && time.Since(began) < v.time; got += int64(n) {
				n, err = to.Read(piece)
			}
			return transferred(got, began), err
		})
	}
}

// connect returns both ends of a connection with the congestion control of the storages, for one measurement.
func (r *testbed) connect(ctx context.Context) (from, to net.Conn) {
	l := listen(ctx, &r.inProbe)
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (set error) {
		if r.congestion == "" {
			return nil
		}
		err := c.Control(func(fd uintptr) {
			set = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, r.congestion)
		})
		return errors.Join(err, set)
	}}
	from = must.Get(dialer.DialContext(ctx, "tcp", l.Addr().String()))
	r.inProbe.atEnd(from.Close)
	to = must.Get(l.Accept())
	r.inProbe.atEnd(to.Close)
	return from, to
}

// encrypt puts TLS on a connection, with a certificate that it writes to a file.
func encrypt(from, to net.Conn, file string) (_, _ net.Conn) {
	must.Do(cluster.MakeCertificate(file))
	certificate := must.Get(tls.LoadX509KeyPair(file, file))
	c := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	c.RootCAs.AddCert(certificate.Leaf)
	return tls.Client(from, c), tls.Server(to, c)
}
