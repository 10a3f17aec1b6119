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
	pullerStream = configsyncv1.CoordinatorService_RelayPullersServer
	pullerNews   = configsyncv1.RelayPullersResponse
)

// Session is what the stream of a proxy needs of the coordinator.
type Session struct {
	Identity *configsyncv1.Serving
	Now      func() int64
	// TakeProgress takes a proxy's report of how far its pullers have read.
	TakeProgress func(*configsyncv1.PullerProgress)
	// Done is closed when the coordinator stops serving. The stream then ends with ErrDone.
	Done    <-chan struct{}
	ErrDone error
}

// relay is the stream of one proxy.
type relay struct {
	proxy      uint64                              // 0: the proxy has not introduced itself
	dueRosters map[string]bool                     // by group
	due        map[string]*configsyncv1.PullerView // the views that are still to be sent, by group
	news       syncx.Wakeup
	notes      chan *configsyncv1.ClientNote
	// noteBytes is the size of the notes that wait.
	noteBytes atomic.Int64
}

// maxNoteBytes bounds the notes that wait for one proxy.
const maxNoteBytes = 128 << 20

// Relay serves the stream of a proxy until that stream or the session ends.
func (ps *Registry) Relay(stream pullerStream, s *Session) error {
	r := ps.connect()
	defer func() { ps.disconnect(r, s.Now()) }()
	ended := make(chan error, 1)
	go func() { ended <- ps.listen(s, r, stream) }() // It ends with the stream, after the handler has returned.
	epoch := &configsyncv1.RelayPullersResponse_Epoch{Epoch: s.Identity.GetEpoch()}
	err := stream.Send(&pullerNews{News: epoch, Serving: s.Identity})
	for err == nil {
		select {
		case <-r.news:
			views := ps.take(r) // Rosters go first, as a client that acts on a view must find the roster at its proxy.
			for _, roster := range ps.takeRosters(r, s.Now()) {
				err = cmp.Or(err, stream.Send(&pullerNews{News: &configsyncv1.RelayPullersResponse_Roster{Roster: roster}}))
			}
			for _, view := range views {
				err = cmp.Or(err, stream.Send(&pullerNews{News: &configsyncv1.RelayPullersResponse_View{View: view}}))
			}
		case note := <-r.notes:
			r.noteBytes.Add(-int64(len(note.GetContent())))
			err = stream.Send(&pullerNews{News: &configsyncv1.RelayPullersResponse_Note{Note: note}})
		case err = <-ended:
		case <-s.Done:
			err = s.ErrDone
		case <-stream.Context().Done():
			err = context.Cause(stream.Context())
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (ps *Registry) listen(s *Session, r *relay, stream pullerStream) error {
	for {
		req, err := stream.Recv()
		if err == nil {
			err = ps.takeNews(s, r, req)
		}
		if err != nil {
			return err
		}
	}
}

// takeNews carries out one message of a proxy.
func (ps *Registry) takeNews(s *Session, r *relay, req *configsyncv1.RelayPullersRequest) error {
	switch note, report, roster := req.GetNote(), req.GetReport(), req.GetRoster(); {
	case note != nil:
		if note.GetLeftGroup() != "" {
			ps.unregister(note.GetLeftGroup(), note.GetClientId(), s.Now())
		}
		ps.pass(r, note)
	case report != nil:
		if len(report.GetTopics()) == 0 {
			report.Topics = shownTopics(report.GetPullers())
		}
		if err := checkReport(report); err != nil {
			return err
		}
		return ps.report(r, report, s.Now())
	case roster != nil:
		if err := checkRoster(roster); err != nil {
			return err
		}
		return ps.inheritRoster(r, roster, s.Now())
	case req.GetProgress() != nil:
		s.TakeProgress(req.GetProgress())
	case req.GetProxy() != 0:
		ps.introduce(r, req.GetProxy(), s.Now())
	}
	return nil
}

func (ps *Registry) connect() *relay {
	const maxNotes = 256
	r := &relay{
		due: map[string]*configsyncv1.PullerView{}, news: syncx.NewWakeup(),
		notes: make(chan *configsyncv1.ClientNote, maxNotes), dueRosters: map[string]bool{},
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.relays[r] = true
	return r
}

func (ps *Registry) disconnect(r *relay, now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.relays, r)
	for _, g := range ps.groups {
		if report := g.reports[r]; report != nil {
			for _, p := range report.GetPullers() {
				g.linger(lingerer{Puller: p, topics: report.GetTopics(), until: now + lingerTime})
			}
			ps.count -= weightOf(report)
			delete(g.reports, r)
			ps.update(g, now)
		}
	}
}

func (r *relay) send(view *configsyncv1.PullerView) {
	r.due[view.GetGroup()] = view
	r.news.Send()
}

// take returns the views that a proxy has yet to get.
func (ps *Registry) take(r *relay) []*configsyncv1.PullerView {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	defer clear(r.due)
	return slices.Collect(maps.Values(r.due))
}

// pass gives a note to all other proxies, except where too many notes wait already.
func (ps *Registry) pass(from *relay, note *configsyncv1.ClientNote) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	size := int64(len(note.GetContent()))
	for r := range ps.relays {
		if r != from && r.noteBytes.Load()+size <= maxNoteBytes {
			select {
			case r.notes <- note:
				r.noteBytes.Add(size)
			default:
			}
		}
	}
}
