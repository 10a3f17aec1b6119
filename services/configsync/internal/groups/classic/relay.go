package classic

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync/atomic"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

type (
	relayStream   = configsyncv1.CoordinatorService_RelayPullersServer
	relayResponse = configsyncv1.RelayPullersResponse
)

// CoordinatorSession is what the stream of a proxy needs of the coordinator.
type CoordinatorSession struct {
	Identity *configsyncv1.Serving
	Now      func() int64
	// OnReadProgress takes a proxy's report of how far its consumers have read.
	OnReadProgress func(*configsyncv1.PullerProgress)
	// Done is closed when the coordinator stops serving. The stream then ends with ErrWhenDone.
	Done        <-chan struct{}
	ErrWhenDone error
}

// proxyStream is the stream of one proxy.
type proxyStream struct {
	proxyID        uint64                              // 0: the proxy has not introduced itself
	pendingRosters map[string]bool                     // by group
	pendingViews   map[string]*configsyncv1.PullerView // the views that are still to be sent, by group
	wakeup         syncx.Wakeup
	clientNotes    chan *configsyncv1.ClientNote
	// queuedNoteBytes is the size of the client notes that wait.
	queuedNoteBytes atomic.Int64
}

// maxNoteBytes bounds the client notes that wait for one proxy.
const maxNoteBytes = 128 << 20

// ServeProxyStream serves the stream of a proxy until that stream or the session ends.
func (ps *Registry) ServeProxyStream(stream relayStream, s *CoordinatorSession) error {
	r := ps.addStream()
	defer func() { ps.removeStream(r, s.Now()) }()
	ended := make(chan error, 1)
	go func() { ended <- ps.receiveRequests(s, r, stream) }() // It ends with the stream, after the handler returns.
	epoch := &configsyncv1.RelayPullersResponse_Epoch{Epoch: s.Identity.GetEpoch()}
	err := stream.Send(&relayResponse{News: epoch, Serving: s.Identity})
	for err == nil {
		select {
		case <-r.wakeup:
			// Rosters go first, as a client that acts on a view must find the roster at its proxy.
			views := ps.takePendingViews(r)
			for _, roster := range ps.takePendingRosters(r, s.Now()) {
				err = cmp.Or(err, stream.Send(&relayResponse{News: &configsyncv1.RelayPullersResponse_Roster{Roster: roster}}))
			}
			for _, view := range views {
				err = cmp.Or(err, stream.Send(&relayResponse{News: &configsyncv1.RelayPullersResponse_View{View: view}}))
			}
		case note := <-r.clientNotes:
			r.queuedNoteBytes.Add(-int64(len(note.GetContent())))
			err = stream.Send(&relayResponse{News: &configsyncv1.RelayPullersResponse_Note{Note: note}})
		case err = <-ended:
		case <-s.Done:
			err = s.ErrWhenDone
		case <-stream.Context().Done():
			err = context.Cause(stream.Context())
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (ps *Registry) receiveRequests(s *CoordinatorSession, r *proxyStream, stream relayStream) error {
	for {
		req, err := stream.Recv()
		if err == nil {
			err = ps.handleRequest(s, r, req)
		}
		if err != nil {
			return err
		}
	}
}

// handleRequest carries out one message of a proxy.
func (ps *Registry) handleRequest(s *CoordinatorSession, r *proxyStream, req *configsyncv1.RelayPullersRequest) error {
	switch note, report, roster := req.GetNote(), req.GetReport(), req.GetRoster(); {
	case note != nil:
		if note.GetLeftGroup() != "" {
			ps.unregister(note.GetLeftGroup(), note.GetClientId(), s.Now())
		}
		ps.forwardClientNote(r, note)
	case report != nil:
		if err := checkReport(report); err != nil {
			return err
		}
		return ps.applyReport(r, report, s.Now())
	case roster != nil:
		if err := checkRoster(roster); err != nil {
			return err
		}
		return ps.inheritRoster(r, roster, s.Now())
	case req.GetProgress() != nil:
		s.OnReadProgress(req.GetProgress())
	case req.GetProxy() != 0:
		ps.registerProxy(r, req.GetProxy(), s.Now())
	}
	return nil
}

func (ps *Registry) addStream() *proxyStream {
	const maxNotes = 256
	r := &proxyStream{
		pendingViews: map[string]*configsyncv1.PullerView{}, wakeup: syncx.NewWakeup(),
		clientNotes: make(chan *configsyncv1.ClientNote, maxNotes), pendingRosters: map[string]bool{},
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.proxyStreams[r] = true
	return r
}

func (ps *Registry) removeStream(r *proxyStream, now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.proxyStreams, r)
	for _, g := range ps.groups {
		if report := g.proxyReports[r]; report != nil {
			for _, p := range report.GetPullers() {
				g.keepLostProxyMember(lostProxyMember{Puller: p, topicsAtProxy: report.GetTopics(), expiresAt: now + lingerTime})
			}
			ps.memberQuotaUsed -= quotaWeightOfReport(report)
			delete(g.proxyReports, r)
			ps.publishViewAndRoster(g, now)
		}
	}
}

func (r *proxyStream) enqueueView(view *configsyncv1.PullerView) {
	r.pendingViews[view.GetGroup()] = view
	r.wakeup.Send()
}

// takePendingViews returns the views that a proxy has yet to get.
func (ps *Registry) takePendingViews(r *proxyStream) []*configsyncv1.PullerView {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	defer clear(r.pendingViews)
	return slices.Collect(maps.Values(r.pendingViews))
}

// forwardClientNote passes a proxy's ClientNote to all other proxies, except where too many notes wait already.
func (ps *Registry) forwardClientNote(from *proxyStream, note *configsyncv1.ClientNote) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	size := int64(len(note.GetContent()))
	for r := range ps.proxyStreams {
		if r != from && r.queuedNoteBytes.Load()+size <= maxNoteBytes {
			select {
			case r.clientNotes <- note:
				r.queuedNoteBytes.Add(size)
			default:
			}
		}
	}
}
