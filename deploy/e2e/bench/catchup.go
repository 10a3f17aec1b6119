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

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// Frames of a stream, bytes.
const (
	plainFrame   = 32 << 10 // what a RocketMQ slave gets
	grantedFrame = 256 << 10
)

// catchUp measures how fast an empty slave gets the log of its master. cached: the pages of the slave's file are in the
// page cache.
func catchUp(frame int, cached bool, security cluster.Security) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		g, err := shared(&v.inPart, fmt.Sprint("catch-up", security, v.name), func() (*storages, error) {
			g, err := v.startStorages(ctx, &v.inPart, v.disk, layout{1, defaultFile, security})
			if err == nil {
				err = g.fill(ctx, v.streamMiB<<20)
				err = errors.Join(err, wipe(g.Nodes[1]))
			}
			return g, err
		})
		if err != nil {
			return nil, err
		}
		slave := g.Nodes[1]
		v.inProbe.atEnd(func() error { return wipe(slave) })
		if cached {
			err = touch(filepath.Join(slave.Dir, "commitlog"))
		}
		// Also the zeros of touch: a slave that flushed them would be measured with twice the bytes.
		syscall.Sync()
		slave.Set(cluster.Storage, fmt.Sprint("ha.frameSize=", frame))
		if err := errors.Join(err, slave.Storage().Start()); err != nil {
			return nil, err
		}
		return g.follow(ctx, v, name)
	}
}

func wipe(n *cluster.Node) error {
	n.Storage().Kill()
	return os.RemoveAll(n.Dir)
}

// touch writes zeros into the file that a log begins with.
func touch(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(dir, fmt.Sprintf("%020d", 0)))
	if err != nil {
		return err
	}
	zeros := make([]byte, 1<<20)
	for at := 0; at < defaultFile && err == nil; at += len(zeros) {
		_, err = f.Write(zeros)
	}
	return errors.Join(err, f.Close())
}

// follow measures between two statuses of a slave that catches up. Both lie within the stream, so that neither the
// start of the process nor the pause between two statuses counts.
func (g *storages) follow(ctx context.Context, v *revision, name string) (map[string]float64, error) {
	conn, err := g.Dial(g.Addrs[1])
	if err != nil {
		return nil, err
	}
	beyond := func(offset int64) (written int64, err error) {
		err = g.Await(ctx, fmt.Sprint("a slave beyond offset ", offset), func() bool {
			s, _ := storagev1.NewStorageAdminServiceClient(conn).Status(ctx, &storagev1.StatusRequest{}) // it starts
			written = s.GetWatermarks().GetWrittenOffset()
			return written > offset
		})
		return written, err
	}
	from, err := beyond(0)
	most := int64(v.streamMiB<<20) / 10 * 9
	if err == nil && from > most {
		err = errors.New("the slave has caught up before its first status: raise -stream-mib")
	}
	if err != nil {
		return nil, err
	}
	return v.watched(name, time.Second, g.processes, func() (worker.Answer, error) {
		began := time.Now()
		to, err := beyond(most)
		return transferred(to-from, began), err
	})
}

func transferred(bytes int64, since time.Time) worker.Answer {
	mb := float64(bytes) / 1e6
	return worker.Answer{Number: map[string]float64{"GB": mb / 1e3, mbPerSecond: mb / time.Since(since).Seconds()}}
}

// plainStream measures a TCP stream whose ends, both in this process, do nothing else.
func plainStream(encrypted bool) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		var sender sync.WaitGroup
		v.inProbe.atEnd(func() error { sender.Wait(); return nil }) // it ends with the connection
		from, to, err := v.connect(ctx)
		if err == nil && encrypted {
			from, to, err = encrypt(from, to, v.folder(&v.inProbe, v.mem))
		}
		if err != nil {
			return nil, err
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
func (r *rig) connect(ctx context.Context) (from, to net.Conn, err error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", spawn.Loopback(0))
	if err != nil {
		return nil, nil, err
	}
	r.inProbe.atEnd(l.Close)
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (set error) {
		if r.congestion == "" {
			return nil
		}
		err := c.Control(func(fd uintptr) {
			set = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, r.congestion)
		})
		return errors.Join(err, set)
	}}
	if from, err = dialer.DialContext(ctx, "tcp", l.Addr().String()); err != nil {
		return nil, nil, err
	}
	r.inProbe.atEnd(from.Close)
	if to, err = l.Accept(); err == nil {
		r.inProbe.atEnd(to.Close)
	}
	return from, to, err
}

// encrypt puts TLS on a connection, with a certificate that it writes to a file.
func encrypt(from, to net.Conn, file string) (_, _ net.Conn, err error) {
	if err := cluster.MakeCertificate(file); err != nil {
		return nil, nil, err
	}
	certificate, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		return nil, nil, err
	}
	c := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	c.RootCAs.AddCert(certificate.Leaf)
	return tls.Client(from, c), tls.Server(to, c), nil
}
