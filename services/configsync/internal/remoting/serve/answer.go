package serve

import (
	"context"
	"fmt"
	"strconv"
	"sync"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/jsonfile"
)

// kindOf returns the table that a request code asks for.
func kindOf(code int32) (entry.Kind, bool) {
	switch code {
	case remoting.GetAllTopicConfig:
		return entry.Topics, true
	case remoting.GetAllConsumerOffset:
		return entry.ConsumerOffsets, true
	case remoting.GetAllDelayOffset:
		return entry.DelayOffsets, true
	case remoting.GetAllSubscriptionGroupConfig:
		return entry.Groups, true
	}
	return 0, false
}

// headerRoom is kept for the header of an answer with a table.
const headerRoom = 1 << 10

// answer composes the answer to a request, in the encoding of the request.
func (s *Server) answer(ctx context.Context, req *frame.Command) (*frame.Command, []byte) {
	resp := &frame.Command{
		Encoding: req.Encoding, Code: remoting.Success, Language: frame.Go, Version: remoting.Version, Opaque: req.Opaque, Flag: frame.FlagResponse,
	}
	var body []byte
	var err error
	kind, isTable := kindOf(req.Code)
	switch {
	case isTable:
		body, err = s.table(kind)
	case req.Code == remoting.GetAllMessageRequestMode:
		body, err = []byte(`{"messageRequestModeMap":{}}`), s.checkLeading()
	case req.Code == remoting.GetBrokerRuntimeInfo:
		body, err = []byte(`{"table":{"brokerActive":"true","brokerVersionDesc":"Tandem"}}`), s.checkLeading()
	case req.Code == remoting.ExchangeBrokerHAInfo:
		resp.Fields, err = s.haInfo(ctx)
	default:
		resp.Code = remoting.CodeNotSupported
		resp.Remark = fmt.Sprintf("request code %d is not supported: this is a config sync service of Tandem, messages are the storage's", req.Code)
	}
	if err != nil {
		resp.Code, resp.Remark, resp.Fields, body = remoting.SystemError, remark(err), nil, nil
	}
	return resp, body
}

// remark returns an error as the remark of a response, with a bounded length.
func remark(err error) string {
	text := err.Error()
	if e := errdefs.As(err); e != nil {
		text = e.Reason + ": " + text
	}
	return text[:min(len(text), 1000)]
}

var (
	errNotLeading = errdefs.New(errdefs.FailedPrecondition, errdefs.ReasonNotMaster,
		"this node is not a master that accepts writes")
	errNoEntries = errdefs.New(errdefs.FailedPrecondition, "EMPTY_TABLE",
		"the table is empty here, and a slave would delete its own")
	errTooLarge = errdefs.New(errdefs.ResourceExhausted, "TABLE_TOO_LARGE", "the table does not fit into a frame").
			WithRemedy("raise remoting.maxFrame, and com.rocketmq.remoting.frameMaxLength on the slaves")
)

func (s *Server) checkLeading() error {
	if _, _, err := s.role.LeadingEpoch(); err != nil {
		return errNotLeading.Wrap(err)
	}
	return nil
}

// table returns a complete table, or why the slave must not have one.
func (s *Server) table(k entry.Kind) ([]byte, error) {
	if err := s.checkLeading(); err != nil {
		return nil, err
	}
	if err := s.tables.CheckComplete(k); err != nil {
		return nil, err
	}
	t := s.tables.Snapshot(k)
	if t.Len() == 0 && k != entry.ConsumerOffsets { // A slave deletes no consumer offsets.
		return nil, errNoEntries.With("kind", k)
	}
	body := s.bodies.of(t)
	if len(body) > s.o.MaxFrame-headerRoom {
		return nil, errTooLarge.With("kind", k).With("size", len(body)).With("max", s.o.MaxFrame)
	}
	return body, nil
}

// haInfo is what a slave that may act as master asks: who is master, and how much of its log is safe.
func (s *Server) haInfo(ctx context.Context) (map[string]string, error) {
	if err := s.checkLeading(); err != nil {
		return nil, err
	}
	var flushed int64
	if s.o.FlushedOffset != nil {
		var err error
		if flushed, err = s.o.FlushedOffset(ctx); err != nil {
			return nil, err
		}
	}
	return map[string]string{
		"masterHaAddress": s.o.HAServerAddr, "masterFlushOffset": strconv.FormatInt(flushed, 10), "masterAddress": s.o.BrokerAddr,
	}, nil
}

// bodyCache has the JSON that was last sent for each table.
type bodyCache [5]struct {
	mu   sync.Mutex // held while the JSON is made: concurrent callers share the result
	from *table.Table
	json []byte
}

// of returns the JSON of a table, which must not be changed.
func (b *bodyCache) of(t *table.Table) []byte {
	one := &b[t.Kind()]
	one.mu.Lock()
	defer one.mu.Unlock()
	if one.from != t {
		one.from, one.json = t, jsonfile.AppendRemotingBody(nil, t)
	}
	return one.json
}
