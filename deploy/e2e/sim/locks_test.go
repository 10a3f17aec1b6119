package sim

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// orderlyConsumer joins a group at a proxy, and returns a function that locks both queues of the topic orders.
func (s *stage) orderlyConsumer(proxy *world.Machine) (lock func() error) {
	conn, err := s.clients.NewSockets().Dial(s.t.Context(), "tcp", proxy.Address(world.ProxyPort))
	s.check(err)
	in := bufio.NewReader(conn)
	call := func(code int32, body string) (remark string, answer []byte) {
		request := &frame.Command{Code: code, Language: frame.Java, Version: 479}
		_, err := conn.Write(append(frame.Append(nil, request, len(body)), body...))
		s.check(err)
		for {
			header, size, err := remoting.ReadHeader(in, frame.DefaultMaxFrame)
			s.check(err)
			answer, err = io.ReadAll(io.LimitReader(in, int64(size)))
			if s.check(err); header.Response() {
				return header.Remark, answer
			}
		}
	}
	call(34, `{"clientID":"c","consumerDataSet":[{"groupName":"g","subscriptionDataSet":[{"topic":"orders"}]}]}`)
	return func() error {
		const queue = `{"topic":"orders","brokerName":"broker-a","queueId":`
		remark, held := call(41, `{"clientId":"c","consumerGroup":"g","mqSet":[`+queue+`0},`+queue+`1}]}`)
		if bytes.Count(held, []byte("orders")) != 2 {
			return fmt.Errorf("the consumer holds %q: %s", held, remark)
		}
		return nil
	}
}

func TestAFarProxyRenewsLocksAfterTheMasterHasCrashed(t *testing.T) {
	onStage(t, "3", world.Services, func(s *stage) {
		proxy := s.world.Proxies[0]
		for _, m := range s.world.Groups[0].Nodes {
			proxy.Host.SetPath(m.Host, simnet.Path{RoundTrip: 20 * time.Millisecond})
		}
		s.check(topicChange.make(s))
		lock := s.orderlyConsumer(proxy)
		s.await("the consumer has its locks", func() bool { return lock() == nil })
		time.Sleep(noticeTime)
		each(s.master.Services, (*world.Service).Kill)
		for began := time.Now(); time.Since(began) < calmTime; {
			s.check(lock())
		}
	})
}

func TestAProxyRenewsAJavaClientsLocksDuringASlowHandover(t *testing.T) {
	onStage(t, "3", world.Services, func(s *stage) {
		proxy, successor := s.world.Proxies[0], s.slaves[0]
		for _, m := range without(s.world.Machines, successor) {
			successor.Host.SetPath(m.Host, simnet.Path{RoundTrip: 150 * time.Millisecond})
		}
		s.check(topicChange.make(s))
		lock := s.orderlyConsumer(proxy)
		s.await("the consumer has its locks", func() bool { return lock() == nil })
		defer startTask(s.t.Context(), func(ctx context.Context) { _ = s.handOver(ctx, successor) }).stop()
		for began := time.Now(); time.Since(began) < 2*calmTime; time.Sleep(putPause) {
			s.check(lock())
		}
		if s.masterNow() != successor {
			s.t.Error("the master has not handed over")
		}
	})
}
