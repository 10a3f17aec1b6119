package grpcv2

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

const (
	// settingsTimeout bounds the lookups for one answer: Java's start fails after about 6 s.
	settingsTimeout = 4 * time.Second
	// The Node client misses settings that come before its last route, and then hangs. It gets them again after
	// firstRepeat, and after pauses that double up to lastRepeat.
	firstRepeat = 250 * time.Millisecond
	lastRepeat  = 8 * time.Second
)

// session is an open Telemetry stream.
type session struct {
	core.Producer
	who            access.Caller
	denied         bool // its last settings have named something for which it has no right
	namespace      string
	language       v2.Language
	requestTimeout atomic.Int64 // of a consumer
	isLite         atomic.Bool  // its settings are a lite consumer's
	fullAnswers    atomic.Int64 // see backlogAfter
	checks         chan *v2.RecoverOrphanedTransactionCommand
	stalled        atomic.Bool // it has not taken the last check

	lost       losses
	pollLonger chan time.Duration // see askToWait
	polling    time.Duration      // the last of these
}

// consumer returns the session of a consumer; nil unless its stream is at this proxy.
func (s *Server) consumer(ownID string) *session {
	v, _ := s.consumers.Load(ownID)
	p, _ := v.(*session)
	return p
}

// longestPolling bounds what askToWait asks for. With it a message of 4 MiB gets through a link of 256 kbit/s.
const longestPolling = 160 * time.Second

// askToWait gives a push consumer whose stream is at this proxy a longer polling time, and so a later deadline for its
// receives.
func (s *Server) askToWait(ownID string, polling time.Duration) {
	if p := s.consumer(ownID); p != nil {
		select {
		case p.pollLonger <- min(polling, longestPolling):
		default:
		}
	}
}

// Telemetry answers the settings of a client and sends it checks. When the proxy stops, the stream ends with OK, and
// the client opens one at another proxy.
func (s *Server) Telemetry(stream v2.MessagingService_TelemetryServer) error {
	ctx, who := s.identify(tracing.Untraced(stream.Context()), "Telemetry")
	counter := counterFor(ctx, clientID(ctx), who)
	if err := refuseStream(stream, who); err != nil {
		counter.Refused(usage.Denied)
		return err
	}
	if err := checkClientID(clientID(ctx)); err != nil {
		return errdefs.Invalid("x-mq-client-id", "%v", err)
	}
	if err := stream.SendHeader(nil); err != nil { // the Rust client waits for it
		return err
	}
	p := &session{
		namespace: strings.ToValidUTF8(header(ctx, "x-mq-namespace"), ""),
		language:  languageOf(ctx, nil), checks: make(chan *v2.RecoverOrphanedTransactionCommand),
		pollLonger: make(chan time.Duration, 1), lost: losses{ready: syncx.NewWakeup()},
	}
	p.who, p.ID, p.Ask = who, ownID(ctx), p.ask
	s.core.Clients.Add(1)
	defer s.core.Clients.Add(-1)
	defer s.core.Producers.Remove(&p.Producer)
	defer s.consumers.CompareAndDelete(p.ID, p)
	defer p.lost.endWatch()
	if err := s.converse(context.WithoutCancel(ctx), stream, p); ctx.Err() == nil {
		return err
	}
	return nil
}

// refuseStream returns the error that ends the stream of a caller who is not known, or nil. Clients log the status of a
// command, and most of them not the error.
func refuseStream(stream v2.MessagingService_TelemetryServer, who access.Caller) error {
	err := who.Authenticate()
	if err != nil {
		_ = stream.Send(&v2.TelemetryCommand{Status: statusOf(ofClient(err))}) // the error says the same
	}
	return err
}

func (s *Server) converse(ctx context.Context, stream v2.MessagingService_TelemetryServer, p *session) (err error) {
	asked, over := make(chan *v2.Settings), make(chan struct{})
	defer close(over)
	go readSettings(stream, asked, over) // ends with the stream, which ends when the handler has returned
	var answer *v2.Settings
	var repeat, grace <-chan time.Time
	stopping, changed := stream.Context().Done(), s.core.Gate.Changed()
	if p.who.IsRevoked() { // since its check
		return refuseStream(stream, p.who)
	}
	for pause := firstRepeat; err == nil; {
		select {
		case <-stopping:
			if answer != nil {
				return nil
			}
			stopping, grace = nil, time.After(time.Second) // without its first answer a client fails to start
			continue
		case <-grace:
			return nil
		case check := <-p.checks:
			err = stream.Send(checkCommand(check))
			continue
		case <-p.lost.ready:
			err = p.lost.send(stream)
			continue
		case <-changed:
			changed = s.core.Gate.Changed()
			if again, err := s.review(ctx, stream, p, answer); err != nil {
				return err
			} else if !again {
				continue
			}
		case answer = <-asked:
			if answer == nil {
				return nil
			}
			if err := s.accept(ctx, stream, p, answer); err != nil {
				return err
			}
		case <-repeat:
			pause *= 2
		case p.polling = <-p.pollLonger:
			if answer.GetSubscription() == nil {
				continue
			}
		}
		if sub := answer.GetSubscription(); sub != nil && p.polling > 0 {
			sub.LongPollingTimeout = durationpb.New(p.polling)
		}
		if pause <= lastRepeat && languageOf(ctx, answer) == v2.Language_NODE_JS {
			repeat = time.After(pause)
		}
		err = stream.Send(&v2.TelemetryCommand{Status: statusOK, Command: &v2.TelemetryCommand_Settings{Settings: answer}})
	}
	return err
}

// accept takes the settings of a client and completes them, or returns the error that ends its stream.
func (s *Server) accept(
	ctx context.Context, stream v2.MessagingService_TelemetryServer, p *session, settings *v2.Settings,
) error {
	err := s.fill(ctx, p, settings)
	if errors.Is(err, coordinator.ErrNoLiteGroup) || errors.Is(err, coordinator.ErrOtherParent) {
		s.logFailure(ctx, "Telemetry", err)
		_ = stream.Send(&v2.TelemetryCommand{Status: statusOf(err)}) // the error says the same
	}
	return err
}

func checkCommand(check *v2.RecoverOrphanedTransactionCommand) *v2.TelemetryCommand {
	return &v2.TelemetryCommand{
		Status:  statusOK,
		Command: &v2.TelemetryCommand_RecoverOrphanedTransactionCommand{RecoverOrphanedTransactionCommand: check},
	}
}

// review follows a change of rights. It fails when the client has lost its account or its secret, and reports whether
// the settings were filled anew because it may have got a right.
func (s *Server) review(
	ctx context.Context, stream v2.MessagingService_TelemetryServer, p *session, settings *v2.Settings,
) (again bool, _ error) {
	switch {
	case p.who.IsRevoked():
		return false, refuseStream(stream, p.who)
	case p.denied:
		return true, s.fill(ctx, p, settings)
	}
	return false, nil
}

// readSettings passes on the settings of a stream. Its other messages answer commands that the proxy never sends.
func readSettings(stream v2.MessagingService_TelemetryServer, to chan<- *v2.Settings, over <-chan struct{}) {
	defer close(to)
	for command, err := stream.Recv(); err == nil; command, err = stream.Recv() {
		if settings := command.GetSettings(); settings != nil {
			select {
			case to <- settings:
			case <-over:
				return
			}
		}
	}
}
