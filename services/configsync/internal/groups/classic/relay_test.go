package classic

import (
	"context"
	"io"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// scriptedProxy sends its requests, and ends the stream at the first view.
type scriptedProxy struct {
	relayStream
	requests      chan *configsyncv1.RelayPullersRequest
	rosterMembers int
}

func (*scriptedProxy) Context() context.Context { return context.Background() }

func (p *scriptedProxy) Recv() (*configsyncv1.RelayPullersRequest, error) {
	if req, open := <-p.requests; open {
		return req, nil
	}
	return nil, io.EOF
}

func (p *scriptedProxy) Send(news *relayResponse) error {
	if news.GetView() != nil {
		return io.EOF
	}
	p.rosterMembers = len(news.GetRoster().GetMembers())
	return nil
}

func TestAProxyGetsTheRosterBeforeTheView(t *testing.T) {
	const proxyID = 1
	p := &scriptedProxy{requests: make(chan *configsyncv1.RelayPullersRequest, 2)}
	defer close(p.requests)
	p.requests <- &configsyncv1.RelayPullersRequest{News: &configsyncv1.RelayPullersRequest_Proxy{Proxy: proxyID}}
	p.requests <- &configsyncv1.RelayPullersRequest{
		News: &configsyncv1.RelayPullersRequest_Report{Report: reportAt(proxyID, "member")},
	}
	testkit.Must(t, newPullRig(t).ServeProxyStream(p, &CoordinatorSession{Now: func() int64 { return StartupWait }}))
	if p.rosterMembers != 1 {
		t.Errorf("the last roster before the view has %d members", p.rosterMembers)
	}
}
