package app

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// classicConn is a connection of a classic client.
type classicConn struct {
	net.Conn
	t *testing.T
}

func (c *child) classic() classicConn {
	c.t.Helper()
	conn, err := new(net.Dialer).DialContext(c.t.Context(), "tcp", c.endpoint)
	testkit.Must(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close() })
	return classicConn{conn, c.t}
}

// call returns the header and the body of the answer to a request, as one text.
func (c classicConn) call(request []byte) string {
	c.t.Helper()
	var size uint32
	var answer strings.Builder
	err := c.SetDeadline(time.Now().Add(testkit.Patience))
	_, writeErr := c.Write(request)
	if err = errors.Join(err, writeErr, binary.Read(c, binary.BigEndian, &size)); err == nil {
		_, err = io.CopyN(&answer, c, int64(size))
	}
	testkit.Must(c.t, err)
	return answer.String()
}

func (c classicConn) isSentTo(b *child) bool {
	fields := map[string]string{"topic": "broker-a", "acceptStandardJsonOnly": "true"}
	request := &frame.Command{Code: 105, Language: frame.Java, Fields: fields}
	return strings.Contains(c.call(frame.Append(nil, request, 0)), `{"0":"`+b.endpoint+`"}`)
}

func (c *child) report() *clusterv1.Proxy {
	c.t.Helper()
	conn := servicetest.Dial(c.t, c.endpoint)
	defer conn.Close()
	resp, err := clusterv1.NewDiscoveryServiceClient(conn).Describe(c.t.Context(), &clusterv1.DescribeRequest{})
	testkit.Must(c.t, err)
	return resp.GetProxies()[0]
}

// agreedMaster waits until all these brokers name the master's node, and returns its place among them.
func agreedMaster(t *testing.T, brokers []*child) (master int) {
	t.Helper()
	testkit.Eventually(t, "routes that name the master", func() bool {
		master = slices.IndexFunc(brokers, func(b *child) bool { return b.report().GetNode().GetMaster() })
		return master >= 0 && !slices.ContainsFunc(brokers, func(b *child) bool {
			c := b.classic()
			defer c.Close()
			return !c.isSentTo(brokers[master])
		})
	})
	return master
}

func TestAStoppingMasterClosesItsFolderAndServesItsClassicClients(t *testing.T) {
	t.Parallel()
	ctl := filepath.Join(programtest.BinDir(t, "tandemctl"), "tandemctl")
	nodes := strings.Join(freeNodes(t, 3), ",")
	var brokers []*child
	for i := range 3 {
		brokers = append(brokers, start(t, t.TempDir(), "-set", "nodes="+nodes, "-node", fmt.Sprint(i),
			"-set", "proxy.autoCreateTopicEnable=true", "-set", "proxy.classic.drainTimeout=1h"))
	}
	for _, b := range brokers {
		b.ready()
	}
	old := brokers[agreedMaster(t, brokers)]
	producer := old.classic()
	sends := func() bool { return strings.Contains(producer.call(sendFrame(0)), `"code":0,`) }
	testkit.Eventually(t, "a confirmed send", sends)
	mustRun(t, old.cmd.Dir, ctl, "status", "--wait", "--addr", nodes, "--context", "none")

	testkit.Must(t, old.cmd.Process.Signal(syscall.SIGTERM))
	testkit.Eventually(t, "the early stop", func() bool {
		return strings.Contains(old.log.String(), "data folder is closed")
	})
	if _, err := os.Stat(filepath.Join(old.cmd.Dir, "data", "abort")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a kill would now be an unclean stop: %v", err)
	}
	next := brokers[agreedMaster(t, brokers)]
	testkit.Eventually(t, "a confirmed send by the old route", sends)
	testkit.Must(t, errors.Join(producer.Close(), old.cmd.Wait()))

	// A client that only asks a slave for routes does not hold it.
	slave := brokers[slices.IndexFunc(brokers, func(b *child) bool { return b != old && b != next })]
	if !slave.classic().isSentTo(next) {
		t.Fatal("the slave does not name the master")
	}
	if err := servicetest.End(t, slave.cmd, syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	// Nothing holds the last node, which has no successor.
	next.classic().isSentTo(next)
	if err := servicetest.End(t, next.cmd, syscall.SIGTERM); err != nil {
		t.Error(err)
	}
}

func (c *child) hasRoutes(want clusterv1.ClassicRoutes) {
	c.t.Helper()
	testkit.Eventually(c.t, want.String(), func() bool { return c.report().GetClassic().GetRoutes() == want })
}

func TestTheKindOfRoutesOutlastsARestartAndARestore(t *testing.T) {
	t.Parallel()
	ctl := filepath.Join(programtest.BinDir(t, "tandemctl"), "tandemctl")
	check := func(t *testing.T, dir, fileSize string, want clusterv1.ClassicRoutes) {
		t.Helper()
		addr := freeNodes(t, 1)[0]
		startOn := func(folder string) *child {
			b := start(t, dir, "-set", "storePathRootDir="+folder, "-set", "storage.listen="+addr,
				"-set", "storage.mappedFileSizeCommitLog="+fileSize, "-set", "storage.maxMessageSize=2KiB").ready()
			b.hasRoutes(want)
			return b
		}
		b := startOn("data")
		b.mustSend("first")
		b.kill()
		b = startOn("data")
		mustRun(t, dir, ctl, "backup", "new.tar", "--addr", addr, "--context", "none")
		b.kill()
		mustRun(t, dir, ctl, "restore", "new.tar", "restored")
		startOn("restored")
	}
	check(t, t.TempDir(), "1MiB", clusterv1.ClassicRoutes_CLASSIC_ROUTES_SHARED)
	release.Each(t, 5, func(t *testing.T, from release.Release) {
		want := clusterv1.ClassicRoutes_CLASSIC_ROUTES_SHARED
		if from.Number == 5 {
			want = clusterv1.ClassicRoutes_CLASSIC_ROUTES_LOCAL_AFTER_UPGRADE
		}
		check(t, from.Folders(t, "broker"), "0", want)
	})
}

func TestExplicitTimesOfAStopHold(t *testing.T) {
	t.Parallel()
	load(t, "", "").has(t, "shutdownTimeout=45s", "proxy.classic.drainTimeout=35s")
	load(t, "", "", "shutdownTimeout=20s").has(t, "shutdownTimeout=20s")
	load(t, "", "", "proxy.drainDelay=3s").has(t, "shutdownTimeout=27s", "proxy.classic.drainTimeout=3s")
	load(t, "", "", "proxy.drainDelay=0s").has(t, "shutdownTimeout=27s", "proxy.classic.drainTimeout=0s")
	load(t, "", "", "proxy.classic.routes=master").refuses(t, "proxy.classic.routes", "none of auto")
}
