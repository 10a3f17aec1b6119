package authz_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

// process is a guard, with its audit file and its log.
type process struct {
	*authz.Guard
	*rightstest.Cluster
	t         testing.TB
	auditFile string
	log       *servicetest.Record
	addr      string
	tls       grpcx.TLS // of the server and its clients
}

func open(t testing.TB, mode string) *process {
	t.Helper()
	p := &process{
		t: t, Cluster: rightstest.New(t), auditFile: filepath.Join(t.TempDir(), "audit.jsonl"), log: &servicetest.Record{},
	}
	section := p.Section(mode)
	section.AuditFile = p.auditFile
	var err error
	p.Guard, err = authz.Open(authz.Options{
		Section: section, Service: "storage", Cluster: "c", Log: slog.New(slog.NewJSONHandler(p.log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func (p *process) caller(account string) *authz.Caller {
	from := netip.MustParseAddrPort("10.0.0.7:4000")
	return p.NewCaller("/m", authz.Origin{Address: from}, account, authz.ByToken(rightstest.As(account).Token()))
}

// lines returns the audit file.
func (p *process) lines() (all []map[string]any) {
	p.t.Helper()
	data, err := os.ReadFile(p.auditFile)
	for text := range strings.Lines(string(data)) {
		var l map[string]any
		err, all = errors.Join(err, json.Unmarshal([]byte(text), &l)), append(all, l)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	return all
}

// careless answers without any check.
type careless struct {
	storagev1.UnimplementedMessageServiceServer
}

func (careless) Put(context.Context, *storagev1.PutRequest) (*storagev1.PutResponse, error) {
	return &storagev1.PutResponse{}, nil
}

func (careless) Get(context.Context, *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	return &storagev1.GetResponse{}, nil
}

func (careless) WatchQueues(_ *storagev1.WatchQueuesRequest, s storagev1.MessageService_WatchQueuesServer) error {
	return s.Send(&storagev1.WatchQueuesResponse{})
}

func (careless) GetStream(_ *storagev1.GetStreamRequest, s storagev1.MessageService_GetStreamServer) error {
	if err := s.Send(&storagev1.GetStreamResponse{}); err != nil {
		return err
	}
	<-s.Context().Done()
	return s.Context().Err()
}

// PutStream echoes, and ignores its context.
func (careless) PutStream(s storagev1.MessageService_PutStreamServer) (err error) {
	authz.From(s.Context()).Checks()
	for err == nil {
		if _, err = s.Recv(); err == nil {
			err = s.Send(&storagev1.PutStreamResponse{})
		}
	}
	return err
}

type flusher struct {
	storagev1.UnimplementedStorageAdminServiceServer
}

func (flusher) FlushNow(context.Context, *storagev1.FlushNowRequest) (*storagev1.FlushNowResponse, error) {
	return &storagev1.FlushNowResponse{}, nil
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// serve starts a server, which also takes connections in memory.
func (p *process) serve() *process {
	p.t.Helper()
	ln := listen(p.t)
	p.addr = ln.Addr().String()
	server, err := grpcx.NewServer(grpcx.ServerOptions{
		TLS: p.tls, Guard: p.Guard, Direct: p.addr,
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.Register(server)
	storagev1.RegisterMessageServiceServer(server, careless{})
	storagev1.RegisterStorageAdminServiceServer(server, flusher{})
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(p.t.Context(), ln) }()
	p.t.Cleanup(func() {
		if err := <-ended; err != nil {
			p.t.Error(err)
		}
	})
	return p
}

func (p *process) dial(direct bool, as grpcx.Credentials) *grpc.ClientConn {
	p.t.Helper()
	target := p.addr
	if !direct {
		target = "dns:///" + target
	}
	conn, err := grpcx.Dial(target, grpcx.ClientOptions{TLS: p.tls, Credentials: as})
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (p *process) get(direct bool, as grpcx.Credentials, topic string) error {
	_, err := storagev1.NewMessageServiceClient(p.dial(direct, as)).Get(p.t.Context(), &storagev1.GetRequest{Topic: topic})
	return err
}

func is(t testing.TB, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

// bothWays runs a test over a socket, and over a connection in memory.
func bothWays(t *testing.T, test func(t *testing.T, direct bool)) {
	t.Parallel()
	for name, direct := range map[string]bool{"connection": false, "direct": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, direct)
		})
	}
}
