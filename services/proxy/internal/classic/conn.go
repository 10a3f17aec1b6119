package classic

import (
	"crypto/tls"
	"net"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/groups"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/nameserver"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/pulls"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/sends"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// smallHeader bounds the headers that the connection's own parser reads, which needs no map for a send. It is in bytes.
const smallHeader = 2 << 10

// conn is the connection of a client, with the state that each subject keeps for it. Its reader is the goroutine that
// calls run.
type conn struct {
	*requests.Conn
	server *Server
	reader *transport.Reader
	parser frame.Parser // used only by the reader

	routes *nameserver.Conn
	client *clients.Conn
	groups *groups.Conn
	pulls  *pulls.Conn
	sends  *sends.Conn
}

func newConn(s *Server, nc net.Conn, port Port) *conn {
	var state *tls.ConnectionState
	if secured, ok := nc.(*tls.Conn); ok {
		state = new(secured.ConnectionState())
	}
	c := &conn{Conn: s.env.NewConn(nc, s.env.Brokers.ByName(port.BrokerName)), server: s}
	c.Owner, c.OnVIPPort, c.Authenticator = c, port.VIP, s.env.Core.Gate.NewAuthenticator(nc.RemoteAddr(), state)
	c.ClientAddr = s.env.Core.Gate.ClientAddr(nc.RemoteAddr())
	c.Usage = s.env.Core.Usage.NewConn(usage.Classic, c.ClientAddr)
	c.reader = c.NewReader()
	c.routes = s.nameServer.NewConn(c.Conn)
	c.client = s.clients.NewConn(c.Conn)
	c.groups = s.groups.NewConn(c.client)
	c.pulls = s.pulls.NewConn(c.groups)
	c.sends = s.sends.NewConn(c.client, c.reader, c.pulls)
	return c
}

// run reads requests until the connection ends, and then forgets the client.
func (c *conn) run() {
	if err := c.reader.Run(c.serveFrame, c.sends.StartStagedSends); errdefs.As(err) != nil {
		c.LogFailure("Frame", err)
	}
	c.Close()
	c.Usage.Close()
	c.pulls.WakePulls()
	c.pulls.ReportFinalProgress()
	c.client.LeaveProducerGroups()
	c.groups.LeaveAll()
	// The Java client closes its connection when its time for a send is over. That send must not wait for a master.
	lacksMaster := func(b *brokers.Broker) bool { return !b.Up() && c.MayBeFor(b) }
	if slices.ContainsFunc(c.Env.Brokers.All(), lacksMaster) {
		c.sends.CancelTwoWaySends()
	}
	defer c.sends.CancelTwoWaySends()
	c.AwaitIdle()
	c.client.Forget() // A send may have registered the producer again meanwhile.
	c.pulls.Release()
	c.ReleaseAllMemory()
}

// drain ends the connection of a stopping proxy.
func (c *conn) drain() {
	defer c.Close()
	defer c.sends.CancelTwoWaySends()
	c.pulls.WakePulls()
	c.Drain()
}

// serveFrame reads a frame and starts the work on it.
func (c *conn) serveFrame() error {
	f, err := c.reader.ReadHeader(c.parseHeader)
	if err != nil {
		return err
	}
	k := c.server.requestType(f.Code)
	if wire.IsSend(f.Code) && !f.Response() {
		return c.sends.Serve(f, k, c.beginRequest)
	}
	if err := c.reader.ReadBody(&f, transport.BodyOptions{}); err != nil {
		return err
	}
	if f.Response() {
		c.DeliverAnswer(f)
		return nil
	}
	r := &requests.Request{Frame: f, Conn: c.Conn, Type: k}
	if admitted, err := c.beginRequest(r); !admitted {
		return err
	}
	if wire.IsPull(r.Code) && r.Refusal == nil {
		c.startPull(r)
	} else {
		c.startRequest(r)
	}
	return nil
}

// parseHeader gives a usual send or pull its fields as a list. Others get a map, whose strings may be kept one by one.
func (c *conn) parseHeader(e frame.Encoding, text []byte) (*frame.Command, error) {
	if len(text) > smallHeader {
		return frame.Parse(e, text)
	}
	var header frame.Command
	if err := c.parser.Parse(e, text, &header); err != nil {
		return nil, err
	}
	switch {
	case wire.IsSend(header.Code) && !header.Response():
		return c.sends.KeepHeader(&header, &c.parser), nil
	case wire.IsPull(header.Code) && !header.Response():
		header.List = c.parser.List()
	default:
		header.Fields = c.parser.Map()
	}
	return new(header), nil
}

// beginRequest reports whether a request is served at all. If so, it counts as running until its Finish.
func (c *conn) beginRequest(r *requests.Request) (admitted bool, _ error) {
	admitted, err := c.reader.BeginRequest(&r.Frame, r.Traits())
	if err == nil {
		c.routes.ObserveRequest(r.Code)
	}
	return admitted, err
}

// startPull carries a pull out on the reader, as far as that needs no wait.
func (c *conn) startPull(r *requests.Request) {
	if c.sends.HasStagedSends() { // Earlier sends must not wait while the pull copies records.
		c.reader.Flush()
	}
	// The answers to pulls that have arrived together share a write, which also saves the client its reads.
	c.reader.WriteLater(c.pulls.Start(r))
	c.reader.FlushIfFull()
}

// startRequest carries out a request that cannot wait, and gives any other to a worker.
func (c *conn) startRequest(r *requests.Request) {
	if r.Code == wire.LockQueues || r.Code == wire.UnlockQueues {
		c.groups.AssignLockOrder(r)
	}
	serve, runsOnReader := c.handlerOf(r)
	if runsOnReader || serve == nil || r.Refusal != nil {
		if r.Respond(c.server.handle(r, serve)) {
			c.WriteInBackground(r.Refusal != nil)
		}
		return
	}
	c.Env.Transport.RunOnWorker(func() {
		if r.Respond(c.server.handle(r, serve)) {
			c.WriteAfterYield()
		}
	})
}

// handlerOf returns the handler of a request, or nil, and whether the reader may run it.
func (c *conn) handlerOf(r *requests.Request) (_ handler, runsOnReader bool) {
	if c.pulls.IsToolCommit(r) {
		return c.pulls.CommitForTool, false
	}
	return r.Type.Handler, r.Type.RunsOnReader
}

// handle checks the right of a request, and calls its handler.
func (s *Server) handle(r *requests.Request, serve handler) (wire.Answer, error) {
	r.StartedAt = time.Now()
	k := r.Type
	switch err := r.Authorize(); {
	case err != nil:
		return wire.Answer{}, err
	case serve == nil:
		return wire.Answer{}, k.UnsupportedError(r.Code)
	case k.IsAdminChange && !s.allowsAdminChanges():
		return wire.Answer{}, errAdminDisabled(k.TandemctlCommand)
	}
	ctx, cancel := requests.NewContext()
	defer cancel()
	if !k.IsFromProducer { // A producer creates topics only by its sends.
		ctx = r.WithClient(ctx)
	}
	if !k.IsAdminChange {
		return serve(ctx, r)
	}
	ctx, span := r.StartAdminChangeSpan(s.env.Core.Gate.OnBehalfOfClient(ctx))
	a, err := serve(ctx, r)
	requests.EndSpan(span, a, err)
	r.Audit(err)
	return a, err
}
