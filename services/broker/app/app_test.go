package app

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
)

// send sends a message to the topic orders as RocketMQ's clients do, and returns the code of the answer.
func (c *child) send(body string) v2.Code {
	c.t.Helper()
	conn := servicetest.Dial(c.t, c.endpoint)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(c.t.Context(), "x-mq-client-id", "a"), testkit.Patience)
	defer cancel()
	resp, err := v2.NewMessagingServiceClient(conn).SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
		Topic: &v2.Resource{Name: "orders"}, Body: []byte(body),
		SystemProperties: &v2.SystemProperties{MessageId: body, MessageType: v2.MessageType_NORMAL},
	}}})
	testkit.Must(c.t, err)
	return resp.GetStatus().GetCode()
}

func (c *child) mustSend(body string) {
	c.t.Helper()
	if code := c.send(body); code != v2.Code_OK {
		c.t.Fatalf("send: %v", code)
	}
}

var message = regexp.MustCompile(`msg=("[^"]*"|\S+)`)

// messages returns what the broker has logged, without attributes.
func (c *child) messages() (all []string) {
	for _, m := range message.FindAllStringSubmatch(c.log.String(), -1) {
		all = append(all, strings.Trim(m[1], `"`))
	}
	return all
}

func TestSingleNode(t *testing.T) {
	t.Parallel()
	dir, addr := t.TempDir(), freeNodes(t, 1)[0]
	args := []string{"-set", "storage.listen=" + addr}
	began := time.Now()
	b := start(t, dir, args...).ready()
	steps := b.messages()
	noisy := len(steps) > 8 || slices.Contains(steps, "call failed") || strings.Contains(b.log.String(), "level=WARN")
	if noisy && time.Since(began) < loglevel.WarnAfter { // a slower start is meant to say what it waits for
		t.Errorf("the start is noisy: %q", b.messages())
	}
	b.mustSend("first")
	if _, err := os.Stat(filepath.Join(dir, "data", "commitlog")); err != nil {
		t.Error(err)
	}
	storage := netip.MustParseAddrPort(addr)
	hasMetricsOfAll(t, &net.TCPAddr{IP: storage.Addr().AsSlice(), Port: int(storage.Port()) + toDebug})
	if n := listeners(t, b.cmd.Process.Pid); n != 5 {
		t.Errorf("%d listeners, want those of storage, replication, config sync and proxy, and one for debugging", n)
	}
	if out, err := servicetest.Run(t, childVar, append(args, "-set", "proxy.listen="+b.endpoint, "-health")...); err != nil {
		t.Errorf("-health: %v, %s", err, out)
	}

	b.kill()
	start(t, dir, append(args, "-set", "storage.brokerId=1")...).
		fails(service.ExitFatal, `is that of node "0", and this is node 1`)
	b = start(t, dir, args...).ready()
	b.mustSend("second")
	if err := servicetest.End(t, b.cmd, syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	if out, err := servicetest.Run(t, childVar, "check", filepath.Join(dir, "data")); err != nil || !strings.Contains(out, "2 records") {
		t.Errorf("check: %v, %s", err, out)
	}
}

// hasMetricsOfAll checks that one page has the metrics of the three services, as they name them.
func hasMetricsOfAll(t *testing.T, debug net.Addr) {
	t.Helper()
	servicetest.BelongsTo(t, debug, `service_name="tandem-broker"`, `"broker-a"`)
	lines := servicetest.Metrics(t, debug)
	for _, want := range []string{
		"storage_put_messages_total 1", "storage_role_epoch 1", "configsync_table_entries{", "configsync_coordinator_members ",
		"proxy_messages_total{", `proxy_broker_up{broker="broker-a"} 1`, "tandem_disk_free_bytes",
		`rpc_server_call_duration_seconds_count{rpc_method="tandem.storage.v1.MessageService/Put`, // a Go call
	} {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, want) }) {
			t.Errorf("no metric %s", want)
		}
	}
	for _, line := range lines { // Calls in memory name their server, as calls over a socket do.
		named := strings.Contains(line, `server_address="127.0.0.1",server_port="`)
		if strings.HasPrefix(line, "rpc_client_call_duration_seconds_count") && strings.Contains(line, `"OK"`) && !named {
			t.Errorf("the server is not named: %s", line)
		}
	}
}

// listeners counts the TCP ports on which a process listens.
func listeners(t *testing.T, pid int) (n int) {
	t.Helper()
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	table, err := os.ReadFile(filepath.Join(proc, "net", "tcp"))
	testkit.Must(t, err)
	const state, inode, listening = 3, 9, "0A"
	sockets := map[string]bool{}
	for line := range strings.Lines(string(table)) {
		row := strings.Fields(line)
		sockets["socket:["+row[inode]+"]"] = row[state] == listening
	}
	files, _ := filepath.Glob(filepath.Join(proc, "fd", "*"))
	for _, file := range files {
		if target, _ := os.Readlink(file); sockets[target] {
			n++
		}
	}
	return n
}

func TestGroupOfThreeFromOneFile(t *testing.T) {
	t.Parallel()
	nodes := freeNodes(t, 3)
	file := write(t, "broker.yaml", "nodes: ["+strings.Join(nodes, ", ")+"]\nproxy: {autoCreateTopicEnable: true}\n")
	var all []*child
	for _, entry := range nodes {
		all = append(all, start(t, t.TempDir(), "-config", file, "-node", entry))
	}
	for _, b := range all {
		b.ready().mustSend("at " + b.endpoint)
	}
	for _, b := range all {
		testkit.Eventually(t, "the group to agree on its members", func() bool {
			return slices.Contains(b.messages(), "agreed members changed")
		})
	}
	all[0].kill()
	testkit.Eventually(t, "a send after the loss of the master", func() bool { return all[1].send("later") == v2.Code_OK })
}

func TestCommandsShowNoUsageOfAnotherProgram(t *testing.T) {
	t.Parallel()
	for _, c := range Spec("").Commands {
		err := c.Run(t.Context(), &Config{}, []string{"-wrong"}, io.Discard)
		if err == nil {
			t.Fatalf("%s accepts a wrong flag", c.Name)
		}
		_, usage, found := strings.Cut(err.Error(), "usage: ")
		if found && !strings.HasPrefix(strings.TrimPrefix(usage, "broker [flags] "), c.Name+" ") {
			t.Errorf("%s has the usage %s", c.Name, usage)
		}
	}
}
