package sim

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	// packetHeaders is the size of the IP and TCP headers, which a meter adds once for each write.
	packetHeaders = 52
	frameHeader   = 9
	headerTable   = 4096
)

// usage counts gRPC calls, and bytes.
type usage struct{ calls, bytes int }

func addUsage[K comparable](all map[K]usage, key K, more usage) {
	all[key] = usage{all[key].calls + more.calls, all[key].bytes + more.bytes}
}

// traffic is what a meter has counted. Calls within a process do not use the network, and are not counted.
type traffic struct {
	sent, received map[netip.Addr]usage
	// byPurpose has the gRPC methods, and the kinds of bytes that belong to no call.
	byPurpose map[string]usage
}

func newTraffic() traffic {
	return traffic{map[netip.Addr]usage{}, map[netip.Addr]usage{}, map[string]usage{}}
}

// String lists the purposes, with the most bytes first.
func (t traffic) String() string {
	var out strings.Builder
	byBytes := func(a, b string) int { return cmp.Compare(t.byPurpose[b].bytes, t.byPurpose[a].bytes) }
	for _, purpose := range slices.SortedFunc(maps.Keys(t.byPurpose), byBytes) {
		fmt.Fprintf(&out, "%10d bytes %7d calls  %s\n", t.byPurpose[purpose].bytes, t.byPurpose[purpose].calls, purpose)
	}
	return out.String()
}

// meter counts the traffic of a network. It must see each connection from its beginning.
type meter struct {
	mu      sync.Mutex
	readers map[direction]*frameReader // of the gRPC connections
	counted traffic
}

type direction struct{ from, to netip.AddrPort }

func newMeter() *meter { return &meter{readers: map[direction]*frameReader{}, counted: newTraffic()} }

// during returns the traffic while f runs.
func (m *meter) during(f func()) traffic {
	take := func() (t traffic) {
		m.mu.Lock()
		defer m.mu.Unlock()
		t, m.counted = m.counted, newTraffic()
		return t
	}
	take()
	f()
	return take()
}

// see is a simnet.Tap. A server may write before its client's preface, but only whole frames.
func (m *meter) see(from, to netip.AddrPort, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	count := func(purpose string, u usage) {
		addUsage(m.counted.sent, from.Addr(), u)
		addUsage(m.counted.received, to.Addr(), u)
		addUsage(m.counted.byPurpose, purpose, u)
	}
	count("IP and TCP headers", usage{bytes: packetHeaders})
	data, begins := bytes.CutPrefix(data, []byte(http2.ClientPreface))
	if begins {
		methods := map[uint32]string{}
		m.readers[direction{from, to}] = &frameReader{methods: methods, requests: hpack.NewDecoder(headerTable, nil)}
		m.readers[direction{to, from}] = &frameReader{methods: methods}
	}
	if r := m.readers[direction{from, to}]; r != nil {
		r.read(data, count)
	} else {
		count("other protocols than gRPC", usage{bytes: len(data)})
	}
}

// frameReader follows one direction of an HTTP/2 connection.
type frameReader struct {
	methods  map[uint32]string // by stream, for both directions
	requests *hpack.Decoder    // It is nil for the server's direction.
	rest     []byte            // of an incomplete frame
}

func (r *frameReader) read(data []byte, count func(purpose string, u usage)) {
	for r.rest = append(r.rest, data...); len(r.rest) >= frameHeader; {
		u := usage{bytes: frameHeader + int(binary.BigEndian.Uint32(r.rest)>>8)}
		if len(r.rest) < u.bytes {
			return
		}
		kind, stream := http2.FrameType(r.rest[3]), binary.BigEndian.Uint32(r.rest[5:])
		if kind == http2.FrameHeaders && r.requests != nil {
			fields, _ := r.requests.DecodeFull(r.rest[frameHeader:u.bytes]) // The call then counts without its name.
			u.calls, r.methods[stream] = 1, (&http2.MetaHeadersFrame{Fields: fields}).PseudoValue("path")
		}
		count(cmp.Or(r.methods[stream], kind.String()), u)
		r.rest = r.rest[u.bytes:]
	}
}
