package archive

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// gate is a proxy in front of the server that counts requests, delays them, and holds them while it is frozen.
type gate struct {
	// settings let a storage reach its bucket through the gate.
	settings []string
	server   http.Server

	delay  atomic.Int64 // a time.Duration
	frozen atomic.Bool
	// held counts the requests that came while it was frozen, and fetched the bytes of all answers.
	requests, held, fetched atomic.Int64
}

// newGate creates a bucket, and returns a gate to it. The caller closes it.
func (s *server) newGate(ctx context.Context, bucket string) *gate {
	s.create(ctx, bucket)
	listener := must.Get(new(net.ListenConfig).Listen(ctx, "tcp", spawn.Loopback(0)))
	g := &gate{settings: (&server{addr: listener.Addr().String()}).settings(bucket, s.credentials)}
	proxy := proxyTo(s.addr)
	proxy.ModifyResponse = func(r *http.Response) error {
		g.fetched.Add(max(r.ContentLength, 0))
		return nil
	}
	g.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g.admit(r.Context()) {
			proxy.ServeHTTP(w, r)
		}
	})
	go func() { _ = g.server.Serve(listener) }() // it ends with close
	return g
}

func proxyTo(addr string) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		// The header Host stays as it is, because it is signed.
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", addr },
		Transport: &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true},
		ErrorLog:  log.New(io.Discard, "", 0), // a killed node leaves its requests
	}
}

// admit waits until a request may pass, and reports whether its caller is still there.
func (g *gate) admit(ctx context.Context) bool {
	g.requests.Add(1)
	if g.frozen.Load() {
		g.held.Add(1)
	}
	for g.frozen.Load() {
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return false
		}
	}
	return backoff.Sleep(ctx, time.Duration(g.delay.Load()))
}

func (g *gate) close() {
	_ = g.server.Close() // nothing is asked any more
	g.frozen.Store(false)
}
