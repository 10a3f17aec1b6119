package app

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

// endWithWaitingPulls sends a signal to the process of a proxy, at which a pull waits on each kind of connection.
func endWithWaitingPulls(t *testing.T, signal syscall.Signal) (_ map[string]*classicClient, exit error) {
	t.Helper()
	r := newRig(t, "NORMAL")
	main, further := servicetest.FreeAddr(t), servicetest.FreeAddr(t)
	proxy := servicetest.Command(childVariable, "-set", "listen="+main, "-set", "classic.listen="+further,
		"-set", "classic.routes=local", "-set", "telemetry.debugListen=127.0.0.1:0",
		"-set", "storages="+strings.Join(r.cfg.Storages, ","),
		"-set", "configsyncs="+strings.Join(r.cfg.ConfigSyncs, ","))
	servicetest.Fork(t, proxy)
	conn := servicetest.Dial(t, main)
	_, err := v2.NewMessagingServiceClient(conn).QueryRoute(r.ctx(), &v2.QueryRouteRequest{}, grpc.WaitForReady(true))
	r.must(errors.Join(err, conn.Close()))
	clients := map[string]*classicClient{}
	for port, addr := range map[string]string{"listen": main, "classic.listen": further} {
		dial := func(header string) net.Conn {
			nc, err := net.Dial("tcp", addr)
			r.must(err)
			_, err = io.WriteString(nc, header)
			r.must(err)
			return nc
		}
		clients[port] = r.classicAt(addr)
		clients[port+" with TLS"] = r.classicOver(tls.Client(dial(""), &tls.Config{InsecureSkipVerify: true}))
		clients[port+" behind a balancer"] = r.classicOver(dial("PROXY TCP4 127.0.0.2 127.0.0.1 1234 8081\r\n"))
	}
	for _, c := range clients {
		c.begin(11, pullFields(0, time.Minute), "")
		c.eventually(105, nil, "", succeeds) // The pull has been read by now. Unread bytes would cause a reset too.
	}
	return clients, servicetest.End(t, proxy, signal)
}

func TestACrashResetsClassicConnections(t *testing.T) {
	clients, _ := endWithWaitingPulls(t, syscall.SIGKILL)
	for name, c := range clients {
		if _, err := io.ReadAll(c.in); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s: the connection has ended with %v, not with a reset", name, err)
		}
	}
}

func TestAStopAnswersClassicClientsWithoutAReset(t *testing.T) {
	clients, exit := endWithWaitingPulls(t, syscall.SIGTERM)
	if exit != nil {
		t.Error(exit)
	}
	for name, c := range clients {
		c.await(func(a reply) bool { return a.Response() && a.Opaque == 1 })
		if _, err := io.ReadAll(c.in); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
