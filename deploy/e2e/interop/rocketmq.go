package main

import (
	"context"
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
	"github.com/tandemlog/tandem/pkg/spawn"
)

//go:embed peer
var peerFiles embed.FS

// rocketmq resolves a version once; its home gets the classes of peer/.
func (t *harness) rocketmq(ctx context.Context, version string) (*rocketmq.RocketMQ, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if q, ok := t.peers[version]; ok {
		return q, nil
	}
	q, err := rocketmq.Resolve(ctx, t.dir, version)
	if err != nil {
		return nil, err
	}
	if err := os.CopyFS(q.Home, peerFiles); err != nil {
		return nil, err
	}
	err = q.Compile(ctx, "peer/Client.java", "peer/Records.java", "peer/Waiting.java", "peer/Classic.java")
	if err != nil {
		return nil, err
	}
	t.peers[version] = q
	return q, nil
}

// small makes a JVM take little, as several run at a time.
var small = []string{
	"-Xms128m", "-Xmx512m", "-XX:MaxDirectMemorySize=512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
	"-XX:ActiveProcessorCount=2", "-XX:-UsePerfData",
}

// nameServer starts a name server with these settings and returns its address.
func (s *stage) nameServer(ctx context.Context, q *rocketmq.RocketMQ, settings ...string) (*spawn.Process, string, error) {
	port, err := s.ports.Take(1)
	if err != nil {
		return nil, "", err
	}
	cmd, err := q.NameServer(filepath.Join(s.dir, "namesrv"), port, small, settings...)
	if err != nil {
		return nil, "", err
	}
	p, err := s.start("namesrv", cmd)
	if err != nil {
		return nil, "", err
	}
	return p, spawn.Loopback(port), p.Printed(ctx, rocketmq.Ready)
}

// broker is a broker of RocketMQ's.
type broker struct {
	*spawn.Process
	store        string
	addr, haAddr string
}

// smallFiles make every roll-over happen within seconds; the rest keeps a shared machine's load and a full disk out of the test.
const smallFiles = `mappedFileSizeCommitLog=262144
mappedFileSizeConsumeQueue=2000
maxHashSlotNum=500
maxIndexNum=2000
maxMessageSize=65536
timerWheelEnable=false
transactionCheckInterval=3600000
fileReservedTime=720
diskMaxUsedSpaceRatio=90
osPageCacheBusyTimeOutMills=20000
waitTimeMillsInSendQueue=15000
sendMessageThreadPoolNums=2
pullMessageThreadPoolNums=2
processReplyMessageThreadPoolNums=1
queryMessageThreadPoolNums=1
adminBrokerThreadPoolNums=2
clientManageThreadPoolNums=2
consumerManageThreadPoolNums=2
heartbeatThreadPoolNums=1
endTransactionThreadPoolNums=2
`

// broker starts a broker on store with these settings besides those that all have; one that begins with -D is the JVM's.
func (s *stage) broker(ctx context.Context, q *rocketmq.RocketMQ, name, store string, settings ...string) (*broker, error) {
	port, err := s.ports.Take(rocketmq.BrokerPorts)
	if err != nil {
		return nil, err
	}
	b := &broker{store: store}
	b.addr, b.haAddr = rocketmq.Addresses(port)
	lines, flags := []string{strings.TrimSpace(smallFiles)}, slices.Clone(small)
	for _, setting := range settings {
		if strings.HasPrefix(setting, "-D") {
			flags = append(flags, setting)
		} else {
			lines = append(lines, setting)
		}
	}
	cmd, err := q.Broker(filepath.Join(s.dir, name), store, port, flags, lines...)
	if err != nil {
		return nil, err
	}
	if b.Process, err = s.start(name, cmd); err != nil {
		return nil, err
	}
	return b, b.Printed(ctx, rocketmq.Ready)
}

// rocketClient is RocketMQ's own client: peer/Client.java.
type rocketClient struct {
	*spawn.Process
	*rocketmq.Program
}

func (s *stage) rocketClient(ctx context.Context, q *rocketmq.RocketMQ, nameServer string) (*rocketClient, error) {
	return s.program(ctx, q, "Client", nameServer)
}

// program starts a class of peer/ that takes commands, with further flags of its JVM.
func (s *stage) program(
	ctx context.Context, q *rocketmq.RocketMQ, class, names string, flags ...string,
) (c *rocketClient, err error) {
	dir := filepath.Join(s.dir, "client")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	c = new(rocketClient)
	cmd := q.Java(dir, slices.Concat(small, flags), class, names)
	c.Program, err = rocketmq.Connect(ctx, cmd, func() (err error) {
		c.Process, err = s.start("client", cmd)
		return err
	})
	return c, err
}

// expect sends n messages to a topic and checks the status of all.
func (c *rocketClient) expect(ctx context.Context, n int, topic, status string) error {
	got, _, err := c.Ask(ctx, "send %d %s", n, topic)
	if want := fmt.Sprintf("%s=%d", status, n); err == nil && got != want {
		err = fmt.Errorf("RocketMQ's client got %s, due is %s", got, want)
	}
	return err
}

// records returns what RocketMQ's own decoder reads in a store's log, one line a record; see peer/Records.java.
func (s *stage) records(ctx context.Context, q *rocketmq.RocketMQ, store string) ([]string, error) {
	return s.marked(ctx, "records-"+q.Version, q.Java(s.dir, small, "Records", filepath.Join(store, "commitlog")))
}
