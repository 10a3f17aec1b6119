package sends

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
)

// gateWithQuota lets clients without credentials send one message a second.
func gateWithQuota(t *testing.T) *access.Gate {
	t.Helper()
	file := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(file, []byte(rights.NewKey()), 0o600))
	guard, err := authz.Open(authz.Options{Section: authz.Section{Mode: authz.Enforce, KeyFile: file}})
	testkit.Must(t, err)
	account := rights.Account{Name: rights.Anonymous, Quota: rights.Quota{SendMessages: 1}}
	account.Rules = []rights.Rule{{Actions: rights.Pub}}
	guard.Install(&rights.Document{Accounts: []rights.Account{account}})
	return &access.Gate{Guard: guard}
}

// passQuota takes a one-way send of so many messages through the steps that the reader takes for its quota.
func passQuota(t *testing.T, c *Conn, messages int) *pendingSend {
	t.Helper()
	x := &pendingSend{sendRequest: sendBornAt(c, time.Now(), frame.FlagOneWay)}
	x.messages = make([]produce.Message, messages)
	testkit.Must(t, c.admitSend(x.sendRequest, 1))
	x.Caller = c.Authenticator.ClassicCaller("send", x.Command, nil)
	x.chargeQuota()
	return x
}

func TestOneWaySendsWaitUnreadForTheirQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := overloadServer(), time.Now()
		own, peer := net.Pipe()
		c := newTestConn(s, s.env.NewConn(own, nil))
		c.Authenticator = gateWithQuota(t).NewAuthenticator(own.RemoteAddr(), nil)
		go func() {
			defer peer.Close()
			peer.Write(frame.Append(nil, new(frame.Command), 0))
		}()
		const batches, size = 4, 50 // Together they wait for longer than a connection may be silent.
		c.reader.Run(func() error {
			_, err := c.reader.ReadHeader(frame.Parse)
			for range batches {
				passQuota(t, c, size)
			}
			return err
		}, func() {})
		took, want := time.Since(began), ((batches-1)*size-1)*time.Second
		if took != want || took < transport.IdleTimeout || c.IsClosed() || c.reader.Delay() > 0 {
			t.Errorf("the reader was held for %v, want %v; closed: %t; counted as overload: %v",
				took, want, c.IsClosed(), c.reader.Delay())
		}
	})
}

func TestTheFirstOneWaySendOfAConnectionHasAllItsTimeAfterTheQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, gate, began := overloadServer(), gateWithQuota(t), time.Now()
		var x *pendingSend
		for _, messages := range []int{11, 1} {
			c := connAtPortOf(s, nil)
			c.Authenticator = gate.NewAuthenticator(new(net.TCPAddr), nil)
			x = passQuota(t, c, messages)
		}
		x.ctx = s.sendContext(x.sendRequest)
		if err := x.awaitQuota(); err != nil || x.ctx.Err() != nil || time.Since(began) != 10*time.Second {
			t.Errorf("%v after %v; its context: %v", err, time.Since(began), x.ctx.Err())
		}
	})
}
