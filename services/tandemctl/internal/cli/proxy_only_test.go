package cli

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// A workstation plays these dead addresses without a socket.
const refusingAddr, silentAddr, unresolvedAddr = "refusing.test:8081", "silent.test:8081", "unresolved.test:8081"

// workstation is a machine that reaches only the proxy's port.
type workstation struct {
	proxy string
	env   map[string]string
}

func (workstation) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

func (w workstation) Dial(ctx context.Context, kind, addr string) (net.Conn, error) {
	switch addr {
	case w.proxy:
		return (&net.Dialer{}).DialContext(ctx, kind, addr)
	case silentAddr:
		<-ctx.Done()
		return nil, ctx.Err()
	case unresolvedAddr:
		return nil, &net.OpError{Op: "dial", Net: kind, Err: &net.DNSError{Name: "unresolved.test", Err: "no such host"}}
	}
	return nil, &net.OpError{Op: "dial", Net: kind, Err: syscall.ECONNREFUSED}
}

// try runs a command line. If that ends with &, it is interrupted when it has written the text.
func (w workstation) try(s *stage, line, text string) result {
	s.t.Helper()
	ctx, interrupt := context.WithTimeout(s.t.Context(), cluster.Patience)
	defer interrupt()
	out, errOut, code := newSyncBuffer(), newSyncBuffer(), make(chan int, 1)
	a := &app{
		in: strings.NewReader(""), out: out, errOut: errOut, network: network.New(w),
		env: func(name string) string { return w.env[name] },
	}
	line, endless := strings.CutSuffix(line, "&")
	args := []string{"--timeout=30s"}
	for word := range strings.FieldsSeq(line) {
		args = append(args, strings.ReplaceAll(word, "~", " ")) // A tilde is a space within an argument.
	}
	go func() { code <- a.run(ctx, args) }()
	if endless {
		s.await(line, func() bool { return len(code) > 0 || strings.Contains(out.String()+errOut.String(), text) })
		interrupt()
	}
	r := result{<-code, out.String(), errOut.String()}
	s.t.Logf("$ tandemctl %s\n%.1000s%s", line, r.out, r.err)
	return r
}

func (w workstation) run(s *stage, line string, code int, text string) {
	s.t.Helper()
	if r := w.try(s, line, text); r.code != code || !hasAll(r, []string{text}) {
		s.t.Errorf("%s: exit code %d; want %d and %q", line, r.code, code, text)
	}
}

const needsNodes = "needs the nodes"

// linesWithoutNodes run in this order. Those that fail get the answer of the cluster, or of a folder.
var linesWithoutNodes = []struct {
	line string
	code int
	text string
}{
	{"status --wait", exitOK, "all is well"},
	{"status -w &", exitOK, "all is well"},
	{"account create admin --super", exitOK, "Created"},
	{"account create shop --send-bytes 1MiB", exitOK, "Created"},
	{"account update shop --send-messages 5 --certificate-name shop.test", exitOK, "Updated"},
	{"account disable shop", exitOK, "Disabled"},
	{"account rotate shop", exitOK, "has a new secret"},
	{"account list", exitOK, "shop Normal disabled two 0 send 5 messages, send 1.0 MiB shop.test"},
	{"account enable shop", exitOK, "Enabled"},
	{"account enable shop", exitOK, "has these settings already"},
	{"account rotate shop --finish", exitOK, "has ended"},
	{"account rotate shop --overlap 1h", exitOK, "has a new secret"},
	{"account list shop", exitOK, "enabled two until"},
	{"account rotate shop --overlap 0", exitOK, "has a new secret"},
	{"account list shop", exitOK, "enabled one"},
	{"account whoami", exitOK, "Super"},
	{"account header", exitOK, "authorization"},
	{"rights grant shop --action Pub --resource Topic:orders,Topic:*", exitOK, "Granted"},
	{"rights grant shop --action Pub --resource Topic:wages --deny", exitOK, "Denied"},
	{"rights grant shop --action Sub --resource Group:* --default", exitOK, "Granted"},
	{"rights list", exitOK, "shop Deny Pub Topic:wages"},
	{"rights explain shop --action Pub --resource Topic:orders", exitOK, "Allowed for shop"},
	{"rights revoke shop --resource Topic:orders", exitOK, "still allows Pub"},
	{"rights revoke shop --resource Topic:wages", exitFailed, "--lift-denial"},
	{"rights revoke shop --all", exitOK, "Revoked all rules"},
	{"rights revoke shop --all", exitOK, "nothing was revoked"},
	{"rights set shop allow~Pub~on~Topic:a,Topic:b", exitOK, "with 2 rules"},
	{"rights set shop allow~Pub~on~Topic:b allow~Pub~on~Topic:a", exitOK, "has these rules already"},
	{"rights set shop allow~Sub~on~Topic:a --if-etag 7", exitFailed, "the rules of shop were changed"},
	{"rights set shop allow~Sub~on~Topic:a --dry-run", exitOK, "Would replace"},
	{"rights revoke shop --action Pub --resource Topic:a,Topic:b", exitOK, "Revoked Pub"},
	{"rights revoke admin --all", exitOK, "admin is Super"},
	{"rights list shop", exitOK, "There are no rules"},
	{"rights denials", exitOK, "tandemctl rights grant team --action Get --resource Topic:wages"},
	{"rights keygen $DIR/key", exitOK, "Wrote"},
	{"account delete shop --yes", exitOK, "Deleted"},
	{"get -t orders --key order-17", exitOK, "an order"},
	{"get -t ordres --key order-17", exitFailed, "no message of topic"},
	{"usage topics --prefix ord", exitOK, "100%"},
	{"usage topics --sort size", exitUsage, "none of messages, stored_bytes, name"},
	{"usage accounts --sort refusals", exitOK, ""},
	{"usage clients --previous-secret", exitOK, "No such client is connected"},
	{"topic create audit", exitOK, "audit"},
	{"topic update audit --queues 20", exitOK, "audit 20"},
	{"topic get audit", exitOK, "audit"},
	{"topic describe audit", exitOK, "type NORMAL, 0 messages stored"},
	{"version", exitOK, "tandemctl "},
	{"topic list", exitOK, "audit"},
	{"topic delete audit --yes", exitOK, "audit"},
	{"group create audit", exitOK, "audit"},
	{"group update audit --consume-enable=false", exitOK, "audit no"},
	{"group get audit", exitOK, "audit"},
	{"group list", exitOK, "audit"},
	{"group members billing", exitOK, "orders"},
	{"group describe billing", exitOK, "orders"},
	{"offset commit -g audit -t orders --queue 0 --offset 1", exitOK, "is at 1"},
	{"offset reset -g audit -t orders --to first --yes", exitOK, "-1"},
	{"offset list", exitOK, "orders audit"},
	{"offset lag", exitOK, "orders audit"},
	{"group delete audit --yes", exitOK, "audit"},
	{"dlq list", exitOK, "billing"},
	{"dlq show -g billing $ID", exitOK, "an order"},
	{"dlq export -g billing --all", exitOK, "order-17"},
	{"dlq resend -g billing --all --yes", exitOK, "broker-a 1 0 0"},
	{"context add prod --addr $PROXY", exitOK, "prod"},
	{"context use prod", exitOK, "prod"},
	{"context list", exitOK, "prod"},
	{"context delete prod", exitOK, "prod"},
	{"completion bash", exitOK, "tandemctl"},
	{"completion fish", exitOK, "tandemctl"},
	{"completion powershell", exitOK, "tandemctl"},
	{"completion zsh", exitOK, "tandemctl"},
	{"playground --help", exitOK, "playground"}, // It would start a cluster of its own.
	{"archive list --archive $DIR", exitFailed, "no archive"},
	{"archive verify --archive $DIR", exitFailed, "no archive"},
	{"archive choose --archive $DIR --epoch 5f0c3a9e1b7d2468 --yes", exitFailed, "no archive"},
	{"archive unpin --archive $DIR 5f0c3a9e1b7d2468 --yes", exitFailed, "pins no messages"},
	{"restore $DIR/backup.tar $DIR/restored", exitOK, "restored"},
	{"retire broker-a --dry-run", exitFailed, "no other broker group"},
	{"standby switch $NODE --yes", exitFailed, "knows of no standby"},
	{"standby rejoin $NODE --yes", exitFailed, "knows of no standby"},
	{"standby unfence $NODE --yes", exitFailed, "knows of no standby"},
	{"demote $NODE --yes", exitOK, "is a slave now"},
	{"promote $NODE --yes", exitOK, "is the master"},
	{"events --since 1h --kind start", exitOK, "became the master"},
}

var linesThatNeedNodes = []string{
	"put -t orders hello", "put -t orders --lite-topic a hello", "get -t orders", "get --offset 0", "tail -t orders",
	"consume -t orders -g billing", "recall -t orders handle", "queues", "flush", "range --from 0",
	"transaction commit --group shop $ID", "transaction rollback --group shop $ID",
	"bench put", "bench get", "bench stream", "backup $DIR/other.tar", "archive give-up --dry-run",
	"config status", "config status -w", "config diff $SYNC " + refusingAddr, "config export --dir $DIR/other",
	"config import $DIR/tables --yes", "rights status", "rights export",
	"rights import $DIR/rights.json", "verify $NODE " + refusingAddr, "scrub $NODE",
	"repair $NODE --dry-run --from " + refusingAddr,
	"rollback list", "rollback show $NODE 4096-8192-3", "rollback replay $NODE 4096-8192-3 --dry-run",
	"ledger append hello", "ledger get 0", "ledger tail", "ledger status", "ledger bench", "ledger transfer",
	"ledger bootstrap --yes", "ledger purge --before 1 --yes", "ledger member list", "ledger member promote n3",
	"ledger member add n3 $NODE", "ledger member remove n0", "ledger member update n1 $NODE",
	"ledger member replace n0 n3 $NODE",
}

// The console only warns, because it can still show traces.
const consoleLine = "console --listen 127.0.0.1:0 &"

func TestEveryCommandIsTriedWithOnlyTheProxyInReach(t *testing.T) {
	lines := append([]string{consoleLine}, linesThatNeedNodes...)
	for _, c := range linesWithoutNodes {
		lines = append(lines, c.line)
	}
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		runs := func(line string) bool { return strings.HasPrefix("tandemctl "+line+" ", cmd.CommandPath()+" ") }
		if !slices.ContainsFunc(lines, runs) {
			t.Errorf("add %q to linesWithoutNodes or to linesThatNeedNodes", cmd.CommandPath())
		}
		for _, child := range cmd.Commands() {
			walk(child)
		}
	}
	walk(Commands())
}

func TestOnlyTheProxyIsInReach(t *testing.T) {
	t.Parallel()
	s, dir := securedStage(t, programtest.BinDir(t, "broker")), t.TempDir()
	g := s.groups[0]
	s.must(g.AddProxy(t.Context(), g.Nodes[0]))
	s.must(g.AddAccount(t.Context(), &config.Account{Name: "team", Rules: cluster.Grants("Sub Topic:orders")}, teamSecret))
	s = s.at(g.Nodes[0].ProxyAddr)
	s.topic("orders")
	id := s.put(0, &client.Message{Topic: "orders", Keys: []string{"order-17"}, Body: []byte("an order")})
	s.kill(0, 1, "billing", "orders")
	s.put(0, &client.Message{Topic: "orders", Keys: []string{"large"}, Body: []byte(strings.Repeat("x", 1<<20+1))})
	values := map[string]string{"DIR": dir, "ID": id, "PROXY": s.addr, "NODE": g.Addrs[0], "SYNC": g.SyncAddrs[0]}
	expand := func(line string) string { return os.Expand(line, func(name string) string { return values[name] }) }
	root := " --key-file " + g.KeyFile()
	s.soon("get -t orders --key large"+root, "xxx")
	for _, line := range []string{
		"status --wait", "backup $DIR/backup.tar", "config export --dir $DIR/tables", "rights export $DIR/rights.json",
	} {
		s.run(expand(line)+root, exitOK)
	}
	desk := workstation{s.addr, map[string]string{
		addrVar: s.addr, ledgerAddrVar: s.addr, keyFileVar: g.KeyFile(), "TANDEMCTL_CONTEXTS": filepath.Join(dir, "contexts"),
	}}

	for _, line := range []string{
		"get --id $ID", "get --id $ID -o json", "get -t orders --id $ID", "get -t orders --key large --raw",
		"get -t orders --key none", "get -t orders --since 1h --max 1", "account list -o json", "account whoami",
		"rights list team", "rights explain team --action Pub --resource Topic:orders",
	} {
		if got, want := desk.try(s, expand(line), ""), s.try(expand(line)+root); got != want {
			t.Errorf("%s: beside the nodes, it exits with %d and prints\n%.1000s%s", line, want.code, want.out, want.err)
		}
	}
	for _, line := range linesThatNeedNodes {
		r := desk.try(s, expand(line), "")
		if r.code != exitFailed || !hasAll(r, []string{needsNodes, "docker compose", "kubectl exec"}) ||
			strings.Contains(r.err, "playground") {
			t.Errorf("%s exits with %d, and must say that it needs the nodes", line, r.code)
		}
	}
	desk.run(s, consoleLine, exitOK, needsNodes)
	deadAddressesChangeNothing(s, desk)
	aTeamAtAWorkstation(s, id)
	for _, c := range linesWithoutNodes {
		desk.run(s, expand(c.line), c.code, c.text)
	}
}

func deadAddressesChangeNothing(s *stage, desk workstation) {
	for _, list := range [][]string{
		{refusingAddr, s.addr, unresolvedAddr}, {unresolvedAddr, s.addr, refusingAddr},
	} {
		addr := " --addr " + strings.Join(list, ",")
		desk.run(s, "status"+addr, exitOK, "writable")
		desk.run(s, "topic update spare --create --queues 1"+addr, exitOK, "spare")
		desk.run(s, "account list"+addr, exitOK, "team")
		desk.run(s, "get -t orders --key order-17"+addr, exitOK, "an order")
		desk.run(s, "put -t orders hello"+addr, exitFailed, needsNodes)
	}
	desk.run(s, "status --addr "+strings.Join([]string{silentAddr, s.addr, silentAddr}, ","), exitOK, "writable")
}

// aTeamAtAWorkstation has a dead address first, and a list in each of the two variables.
func aTeamAtAWorkstation(s *stage, id string) {
	list := refusingAddr + "," + s.addr
	desk := workstation{s.addr, map[string]string{
		addrVar: list, configAddrVar: list, accountVar: "team", secretVar: teamSecret,
	}}
	desk.run(s, "account whoami", exitOK, "team Allow Sub Topic:orders")
	desk.run(s, "get -t orders --id "+id, exitOK, "an order")
	desk.run(s, "account list", exitFailed, "access is denied")
	desk.run(s, "topic describe wages", exitFailed, "access is denied")
	s.soon("rights denials --key-file "+s.groups[0].KeyFile(), "Topic:wages")
	desk.env[secretVar] = "a mistyped secret"
	for _, line := range []string{"status", "account whoami", "put -t orders hello"} {
		desk.run(s, line, exitFailed, "the secret is wrong")
	}
}

func TestNodesThatAreDownAreNotOutOfReach(t *testing.T) {
	t.Parallel()
	l := cluster.NewLauncher(programtest.BinDir(t, "storage", "configsync", "proxy"), t.TempDir())
	t.Cleanup(func() { l.Close() })
	g := l.Group(1, "mappedFileSizeCommitLog=16MiB", "mappedFileSizeConsumeQueue=200000")
	g.AddSyncs()
	s, node := &stage{t: t}, g.Nodes[0]
	s.must(errors.Join(g.Heal(), g.Connect(t.Context(), time.Minute), g.AddProxy(t.Context(), node)))
	desk := workstation{node.ProxyAddr, map[string]string{addrVar: node.ProxyAddr}}
	outOfReach := func() bool { return hasAll(desk.try(s, "queues", ""), []string{needsNodes}) }
	s.await("the advice", outOfReach)
	faults.Kill(node.Storage())
	s.await("the end of the advice", func() bool { return !outOfReach() })
}

func TestTheCommandLineForAContainer(t *testing.T) {
	for node, want := range map[string]string{
		"master:10911":   "docker compose -p tandem exec master tandemctl",
		"10.0.0.1:10911": "docker exec -i CONTAINER tandemctl --cluster",

		"mq-a-0.mq-nodes.shop.svc.cluster.local:10911": "kubectl exec -i -n shop mq-a-0 -- tandemctl --cluster",
	} {
		var output strings.Builder
		a := &app{errOut: &output, args: []string{
			"--addr", "mq:8081", "--tls", "put", "--key-file=key", "-t", "orders", "an order", "--", "--addr",
		}}
		a.tell(&needsNodesError{node, client.ErrUnreachable})
		if want += " put -t orders 'an order' -- --addr\n"; !strings.Contains(output.String(), want) {
			t.Errorf("got %s; want %s", &output, want)
		}
	}
}
