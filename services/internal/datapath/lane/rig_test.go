package lane

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

const maxTestGroup = 1 << 20

var errNoSuchTopic = errdefs.New(errdefs.NotFound, "TOPIC_NOT_FOUND", "there is no such topic")

// rig is a storage that echoes groups and makes up records, and a proxy's connection to it.
type rig struct {
	storagev1.UnimplementedSendServiceServer
	storagev1.UnimplementedLaneServiceServer
	storagev1.UnimplementedMessageServiceServer

	t        *testing.T
	addr     string
	lanes    *Server
	stop     context.CancelFunc
	dialer   *Dialer
	bare     *grpc.ClientConn
	wrapped  grpc.ClientConnInterface
	refusals chan error
	ended    chan error // It gets the results of the storage's streams.

	groups, laneReads, grpcReads atomic.Int64
}

// withBothRigs runs a test in plain text and with TLS.
func withBothRigs(t *testing.T, test func(*testing.T, *rig)) {
	t.Parallel()
	for name, secure := range map[string]bool{"plain": false, "TLS": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var files grpcx.TLSSection
			if secure {
				files = tlsFiles(t)
				files.RequireClientCert = true
			}
			test(t, startRig(t, files))
		})
	}
}

func tlsFiles(t *testing.T) grpcx.TLSSection {
	t.Helper()
	name := servicetest.SelfSigned(t)
	return grpcx.TLSSection{CertFile: name + ".crt", KeyFile: name + ".key", CAFile: name + ".crt"}
}

func startRig(t *testing.T, files grpcx.TLSSection) *rig {
	t.Helper()
	r := &rig{t: t, refusals: make(chan error, 16), ended: make(chan error, 2*maxReadLanes)}
	r.lanes = NewServer(func(conn net.Conn, why error) {
		_ = conn.Close()
		r.refusals <- why
	})
	server, err := grpcx.NewServer(grpcx.ServerOptions{TLS: files.TLS(), OtherProtocol: r.lanes.Accept})
	testkit.Must(t, err)
	storagev1.RegisterSendServiceServer(server, r)
	storagev1.RegisterLaneServiceServer(server, r)
	storagev1.RegisterMessageServiceServer(server, r)
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- server.Serve(ctx, ln) }()
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{TLS: files.TLS()})
	testkit.Must(t, err)
	r.addr, r.stop = ln.Addr().String(), stop
	r.bare, err = dialer.Dial(r.addr)
	testkit.Must(t, err)
	r.dialer = &Dialer{Dial: dialer.DialOther, MaxMessage: grpcx.DefaultMaxMessage, Log: slog.New(slog.DiscardHandler)}
	r.wrapped = r.dialer.Wrap(r.addr, r.bare)
	t.Cleanup(func() {
		_ = r.bare.Close()
		stop()
		testkit.Must(t, <-served)
	})
	return r
}

func (r *rig) SendGroups(stream storagev1.SendService_SendGroupsServer) (err error) {
	defer func() { r.ended <- err }()
	life, cancel := context.WithCancel(context.WithoutCancel(stream.Context()))
	defer cancel()
	call, err := r.lanes.OfferSends(life, stream, maxTestGroup)
	for err == nil {
		var group []byte
		if group, err = call.Receive(); err == nil {
			r.groups.Add(1)
			call.Respond(&storagev1.SendGroupsResponse{Outcomes: group})
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (r *rig) OpenReadLane(_ *storagev1.OpenReadLaneRequest, stream storagev1.LaneService_OpenReadLaneServer) error {
	err := r.lanes.ServeReads(stream, func(ctx context.Context, read *Read) {
		r.laneReads.Add(1)
		if byKey, ok := read.Request.(*storagev1.GetByKeyRequest); ok {
			read.Answer(&storagev1.GetByKeyResponse{NextBeforeOffset: byKey.GetBeforeOffset()}, nil)
			return
		}
		req, ok := read.Request.(*storagev1.GetRequest)
		if !ok {
			read.Answer(&storagev1.GetManyResponse{Results: []*storagev1.GetResponse{{NextQueueOffset: 7}}}, nil)
			return
		}
		resp, err := madeUp(ctx, req)
		if read.WantsRecords && len(resp.GetRecords()) > 0 {
			size := int(req.GetMaxBytes())
			read.Buffer(size) // A read whose file is removed under it begins anew in the archive.
			free := read.Buffer(len(resp.GetRecords()) * (size + read.Added))
			copy(free, bytes.Repeat([]byte{0xFF}, len(free))) // as after an earlier use
			for _, raw := range resp.GetRecords() {
				free = free[copy(free, raw)+read.Added:]
				read.AddRecord(size, size+read.Added)
			}
			resp.Records = nil
		}
		read.Answer(resp, err)
	})
	r.ended <- err
	return err
}

func (r *rig) Get(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	r.grpcReads.Add(1)
	return madeUp(ctx, req)
}

// madeUp returns MaxMessages records of MaxBytes each. The topic "missing" fails, and the topic "slow" never answers.
func madeUp(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	switch req.GetTopic() {
	case "missing":
		return nil, errNoSuchTopic
	case "slow":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	resp := &storagev1.GetResponse{NextQueueOffset: int64(req.GetMaxMessages())}
	for i := range req.GetMaxMessages() {
		resp.Records = append(resp.Records, bytes.Repeat([]byte{byte(i%200 + 1)}, int(req.GetMaxBytes())))
	}
	return resp, nil
}

// get makes a read, and checks its records.
func (r *rig) get(count, size int32, opts ...grpc.CallOption) *storagev1.GetResponse {
	r.t.Helper()
	req := &storagev1.GetRequest{Topic: "t", Raw: true, MaxMessages: count, MaxBytes: size}
	got, err := storagev1.NewMessageServiceClient(r.wrapped).Get(r.t.Context(), req, opts...)
	if want, _ := madeUp(r.t.Context(), req); err != nil || !proto.Equal(got, want) {
		r.t.Fatalf("a read of %d records has %d: %v", count, len(got.GetRecords()), err)
	}
	return got
}

// awaitReadLane reads until a lane has carried a read.
func (r *rig) awaitReadLane() {
	r.t.Helper()
	before := r.laneReads.Load()
	testkit.Eventually(r.t, "a read on a lane", func() bool {
		r.get(1, 1)
		return r.laneReads.Load() > before
	})
}

// readTicket opens a stream for reads, and returns its ticket and the function that ends it.
func (r *rig) readTicket() ([]byte, context.CancelFunc) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	stream, err := storagev1.NewLaneServiceClient(r.bare).OpenReadLane(ctx, &storagev1.OpenReadLaneRequest{})
	testkit.Must(r.t, err)
	granted, err := stream.Recv()
	testkit.Must(r.t, err)
	return granted.GetLaneTicket(), cancel
}

// openWith opens a lane by hand.
func (r *rig) openWith(ticket []byte) *conn {
	r.t.Helper()
	lane, err := (&storage{dialer: r.dialer, addr: r.addr}).connect(r.t.Context(), ticket)
	testkit.Must(r.t, err)
	r.t.Cleanup(lane.close)
	return lane
}

// openSends returns a stream of sends whose first response has been read.
func (r *rig) openSends(ctx context.Context) (storagev1.SendService_SendGroupsClient, *Shortcut) {
	r.t.Helper()
	shortcut := new(Shortcut)
	stream, err := storagev1.NewSendServiceClient(r.wrapped).SendGroups(ctx, shortcut)
	testkit.Must(r.t, err)
	_, err = stream.Recv()
	testkit.Must(r.t, err)
	return stream, shortcut
}

// echo sends a group, and checks that it comes back.
func (r *rig) echo(stream storagev1.SendService_SendGroupsClient, group string) {
	r.t.Helper()
	testkit.Must(r.t, stream.Send(&storagev1.SendGroupsRequest{Group: []byte(group)}))
	if resp, err := stream.Recv(); err != nil || string(resp.GetOutcomes()) != group {
		r.t.Fatalf("the group %q comes back as %v, %v", group, resp, err)
	}
}

// sendsOnALane returns a stream that has moved to its lane in both directions.
func (r *rig) sendsOnALane(ctx context.Context) (storagev1.SendService_SendGroupsClient, *conn) {
	r.t.Helper()
	stream, shortcut := r.openSends(ctx)
	testkit.Eventually(r.t, "a lane for sends", func() bool { return shortcut.lane.Load() != nil })
	r.echo(stream, "first")
	return stream, shortcut.lane.Load()
}
