package interop

import (
	"context"
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/spawn"
)

//go:embed peer
var peerFiles embed.FS

// resolving lets one Maven at a time write to its local repository.
var resolving sync.Mutex

// resolve resolves a version once; its home gets the classes of peer/.
func resolve(version string) *rocketmq.RocketMQ {
	return rig.Shared("RocketMQ "+version, func(ctx context.Context, r *rig.Run) *rocketmq.RocketMQ {
		resolving.Lock()
		defer resolving.Unlock()
		q := rocketmq.Resolve(ctx, r.Root, version)
		must.Do(os.CopyFS(q.Home, peerFiles))
		q.Compile(ctx, "peer/Client.java", "peer/Records.java", "peer/Waiting.java", "peer/Classic.java")
		return q
	})
}

// small makes a JVM take little, as several run at a time.
var small = slices.Clip(append([]string{
	"-Xms128m", "-Xmx512m", "-XX:MaxDirectMemorySize=512m", "-XX:ActiveProcessorCount=2",
}, rocketmq.Quick...))

// nameServer starts a name server with these settings and returns its address.
func (s *stage) nameServer(ctx context.Context, q *rocketmq.RocketMQ, settings ...string) (*spawn.Process, string) {
	port := must.Get(s.ports.Take(1))
	cmd := q.NameServer(filepath.Join(s.dir, "namesrv"), port, small, settings...)
	p := s.start("namesrv", cmd)
	must.Do(p.Printed(ctx, rocketmq.Ready))
	return p, spawn.Loopback(port)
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
func (s *stage) broker(ctx context.Context, q *rocketmq.RocketMQ, name, store string, settings ...string) *broker {
	port := must.Get(s.ports.Take(rocketmq.BrokerPorts))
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
	cmd := q.Broker(filepath.Join(s.dir, name), store, port, flags, lines...)
	b.Process = s.start(name, cmd)
	must.Do(b.Printed(ctx, rocketmq.Ready))
	return b
}

// rocketClient is RocketMQ's own client: peer/Client.java.
type rocketClient struct {
	*spawn.Process
	*rocketmq.Program
}

func (s *stage) rocketClient(ctx context.Context, q *rocketmq.RocketMQ, nameServer string) *rocketClient {
	return s.program(ctx, q, "Client", nameServer)
}

// program starts a class of peer/ that takes commands, with further flags of its JVM.
func (s *stage) program(
	ctx context.Context, q *rocketmq.RocketMQ, class, names string, flags ...string,
) (c *rocketClient) {
	dir := filepath.Join(s.dir, "client")
	must.Do(os.MkdirAll(dir, 0o755))
	c = new(rocketClient)
	cmd := q.Java(dir, slices.Concat(small, flags), class, names)
	c.Program = must.Get(rocketmq.Connect(ctx, cmd, func() error {
		return must.Try(func() { c.Process = s.start("client", cmd) })
	}))
	return c
}

// ask sends a command that must succeed, and returns its result and the lines before it.
func (c *rocketClient) ask(ctx context.Context, format string, args ...any) (string, []string) {
	result, lines, err := c.Ask(ctx, format, args...)
	must.Do(err)
	return result, lines
}

// expect sends n messages to a topic and checks the status of all.
func (c *rocketClient) expect(ctx context.Context, n int, topic, status string) {
	got, _ := c.ask(ctx, "send %d %s", n, topic)
	want := fmt.Sprintf("%s=%d", status, n)
	must.Hold(got == want, "RocketMQ's client got %s, due is %s", got, want)
}

// records returns what RocketMQ's own decoder reads in a store's log, one line a record; see peer/Records.java.
func (s *stage) records(ctx context.Context, q *rocketmq.RocketMQ, store string) []string {
	return s.marked(ctx, "records-"+q.Version, q.Java(s.dir, small, "Records", filepath.Join(store, "commitlog")))
}
