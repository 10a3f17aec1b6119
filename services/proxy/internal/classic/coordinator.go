package classic

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/pulls"
)

// coordinatorStream is the stream to the coordinator of one broker group. Groups, pulls and clients share it.
type coordinatorStream struct {
	*Server
	broker *brokers.Broker
}

// run reports this proxy's consumers to the coordinator, and receives its views of their groups, until ctx ends.
func (s coordinatorStream) run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	s.awaitFirstUse(ctx)
	b := s.broker
	b.KeepStreamOpen(ctx, b.FirstUse(), "RelayPullers", func() error {
		return b.Coordinator.ServePullers(ctx, func(stream coordinator.PullerStream, by *coordinator.Serving) error {
			return s.serve(stream, by, &work)
		})
	})
}

// serve runs one stream until it fails. What may outlast the stream runs in work.
func (s coordinatorStream) serve(stream coordinator.PullerStream, by *coordinator.Serving, work *sync.WaitGroup) error {
	b := s.broker
	s.pulls.ObserveCoordinator(b, b.SetCoordinator(by))
	b.ObserveStreamStart()
	rosters := s.groups.RostersOfEndedStreams(b)
	s.groups.CoordinatorStreamOpened(b)
	defer s.groups.CoordinatorStreamClosed(b)
	var sender sync.WaitGroup
	defer sender.Wait()
	ended := make(chan struct{})
	defer close(ended)
	sender.Go(func() { s.reportToCoordinator(stream, rosters, ended) })
	for {
		news, err := stream.Recv()
		switch {
		case err != nil:
			b.ObserveStreamEnd(err)
			return err
		case news.GetRoster() != nil:
			s.groups.ApplyRoster(b, news.GetRoster())
		case news.GetView() != nil:
			s.groups.ApplyView(b, news.GetView())
		case news.GetNote() != nil:
			s.handleNote(news.GetNote(), work)
		}
	}
}

// handleNote handles a note from another proxy. One without a frame announces a departure.
func (s coordinatorStream) handleNote(note *configsyncv1.ClientNote, work *sync.WaitGroup) {
	if len(note.GetContent()) == 0 {
		s.groups.ApplyDeparture(note)
		s.clients.ApplyDeparture(note)
		return
	}
	switch f, ok := clients.ParseRelayed(note.GetContent()); {
	case !ok:
	case f.Code == pulls.CursorQueryCode && !f.Response():
		work.Go(func() { s.pulls.AnswerCursorQuery(s.broker, f) })
	default:
		s.clients.HandleRelayed(s.broker, note.GetClientId(), f, work)
	}
}

// awaitFirstUse returns when this proxy has a classic client, or a roster shows that another proxy has a consumer.
// Until then no consumer needs the coordinator, so failures are not reported, and no slave becomes the acting master.
func (s coordinatorStream) awaitFirstUse(ctx context.Context) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, consume.IdleHeader, "1"))
	defer cancel()
	watcher.Go(func() {
		for pause := (backoff.Backoff{Min: time.Second, Max: 10 * time.Second}); ctx.Err() == nil; pause.Wait(ctx) {
			_ = s.broker.Coordinator.ServePullers(ctx, s.awaitRoster)
		}
	})
	select {
	case <-s.broker.FirstUse().Done():
	case <-ctx.Done():
	}
}

func (s coordinatorStream) awaitRoster(stream coordinator.PullerStream, _ *coordinator.Serving) error {
	_ = s.sendProxyID(stream) // Recv says why the stream has ended
	for {
		news, err := stream.Recv()
		if err != nil {
			return err
		}
		if news.GetRoster() != nil {
			s.broker.FirstUse().Fire()
			return nil
		}
	}
}

type coordinatorMsg = configsyncv1.RelayPullersRequest

// reportToCoordinator sends all that the proxy knows, and then each change. The stream's receiver handles failures.
func (s coordinatorStream) reportToCoordinator(
	stream coordinator.PullerStream, rosters []*configsyncv1.PullerRoster, ended <-chan struct{},
) {
	err := s.sendReports(stream)
	if err == nil {
		err = s.sendProxyID(stream)
	}
	for _, roster := range rosters {
		if err == nil {
			err = stream.Send(&coordinatorMsg{News: &configsyncv1.RelayPullersRequest_Roster{Roster: roster}})
		}
	}
	tick := time.NewTicker(pulls.ProgressInterval)
	defer tick.Stop()
	for err == nil {
		select {
		case <-tick.C:
			err = s.pulls.ReportProgress(s.broker, stream)
		case <-s.broker.ReportsDue():
			err = s.sendReports(stream)
		case relayed := <-s.broker.Notes():
			err = stream.Send(&coordinatorMsg{News: &configsyncv1.RelayPullersRequest_Note{Note: relayed}})
		case <-ended:
			return
		}
	}
}

func (s coordinatorStream) sendProxyID(stream coordinator.PullerStream) error {
	return stream.Send(&coordinatorMsg{News: &configsyncv1.RelayPullersRequest_Proxy{Proxy: s.groups.ProxyID()}})
}

func (s coordinatorStream) sendReports(stream coordinator.PullerStream) error {
	reports := s.groups.TakeMemberReports(s.broker)
	// The last progress of a member comes before the report that lets another member take its queues.
	if err := s.pulls.ReportClosedConns(s.broker, stream); err != nil {
		return err
	}
	for _, report := range reports {
		if err := stream.Send(&coordinatorMsg{
			News: &configsyncv1.RelayPullersRequest_Report{Report: report},
		}); err != nil {
			return err
		}
	}
	return nil
}
