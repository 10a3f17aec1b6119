package cli

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// rightsNode is a config sync node that keeps the last change that it was asked for.
type rightsNode struct {
	configsyncv1.UnimplementedRightsServiceServer
	clusterv1.UnimplementedDiscoveryServiceServer

	t       *testing.T
	addr    string
	env     map[string]string
	keyFile string // of the machine
	mu      sync.Mutex
	last    *configsyncv1.ChangeRightsRequest
	token   string
	failure error
	// unconfirmed is how many tries are not confirmed; same says that the last one makes no difference.
	unconfirmed int
	same        bool
}

func startRightsNode(t *testing.T) *rightsNode {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	n, server := &rightsNode{t: t, addr: ln.Addr().String(), env: map[string]string{}}, grpc.NewServer()
	configsyncv1.RegisterRightsServiceServer(server, n)
	clusterv1.RegisterDiscoveryServiceServer(server, n)
	go server.Serve(ln)
	t.Cleanup(server.Stop)
	return n
}

func (n *rightsNode) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	node := &clusterv1.Node{Cluster: "c", BrokerName: "a", Address: n.addr, Master: true}
	return &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_CONFIG_SYNC, Node: node}, nil
}

func (n *rightsNode) ChangeRights(
	ctx context.Context, req *configsyncv1.ChangeRightsRequest,
) (*configsyncv1.ChangeRightsResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last, n.token = req, strings.Join(metadata.ValueFromIncomingContext(ctx, grpcx.AuthorizationHeader), "")
	if n.unconfirmed > 0 {
		n.unconfirmed--
		return nil, grpcx.ToStatus(config.ErrNotConfirmed)
	}
	return &configsyncv1.ChangeRightsResponse{Changed: []bool{!n.same, false, true}}, grpcx.ToStatus(n.failure)
}

func (n *rightsNode) ListAccounts(
	_ context.Context, req *configsyncv1.ListAccountsRequest,
) (*configsyncv1.ListAccountsResponse, error) {
	denial := &config.Rule{Resource: "Topic:t", Actions: []string{"Pub"}, Deny: true}
	account := &config.Account{Name: req.GetName(), Rules: []*config.Rule{denial}}
	if req.GetName() == "" {
		grant := &config.Rule{Resource: "Topic:granted", Actions: []string{"Pub"}, SourceIps: []string{"10.0.0.7"}}
		account = &config.Account{Name: "shop", Rules: []*config.Rule{grant}}
	}
	return &configsyncv1.ListAccountsResponse{Accounts: []*config.Account{account}}, nil
}

func (n *rightsNode) ListProcesses(
	context.Context, *configsyncv1.ListProcessesRequest,
) (*configsyncv1.ListProcessesResponse, error) {
	process := func(service, addr string, topics ...string) *config.ProcessRights {
		p := &config.ProcessRights{
			Service: service, Address: addr,
			Status: &authzv1.GuardStatus{Mode: "audit", Loaded: true},
		}
		for _, topic := range topics {
			p.Denials = append(p.Denials, &authzv1.Denial{
				Account: "shop", Action: "Pub", Resource: "Topic:" + topic, Reason: rights.ErrDenied.Reason, Count: 2,
				Address: "10.0.0.7:4000", LastTime: timestamppb.Now(), Remedy: "an admin grants it with: tandemctl rights grant " + topic,
			})
		}
		return p
	}
	all := []*config.ProcessRights{process("configsync", n.addr, "orders", "*"), process("proxy", "p:1", "orders", "granted")}
	all[0].Denials = append(all[0].Denials, &authzv1.Denial{Action: "Super", Remedy: "make it one with: PROMOTE"})
	return &configsyncv1.ListProcessesResponse{Processes: all}, nil
}

func (n *rightsNode) ctl(stdin, line string) (result, *config.RightsChange) {
	out, errOut := newSyncBuffer(), newSyncBuffer()
	a := &app{
		in: strings.NewReader(stdin), out: out, errOut: errOut,
		env: func(name string) string { return n.env[name] }, machineKeyFile: n.keyFile,
	}
	code := a.run(n.t.Context(), append(strings.Fields(line), "--addr", n.addr))
	n.mu.Lock()
	defer n.mu.Unlock()
	last := append(n.last.GetChanges(), nil)[0]
	n.last = nil
	return result{code, out.String(), errOut.String()}, last
}

func TestCommandsAboutAccountsSendTheirChange(t *testing.T) {
	n := startRightsNode(t)
	for line, text := range map[string]string{
		"account create a --secret-file - --super --send-bytes " +
			"1KiB": `create{secret:"007" account{name:"a" super:true quota{send_bytes:1024}}}`,
		"account create a --no-secret --certificate-name " +
			"x,y": `create{account{name:"a" quota{} certificate_names:["x","y"]}}`,
		"account create a --no-secret":                      `create{account{name:"a" quota{}}}`,
		"account update a --super=false --send-messages 5k": `update{super:false send_messages:5000}`,
		"account update a --certificate-name=":              `update{certificate_names{}}`,
		"account disable a":                                 `update{disabled:true}`,
		"account enable a":                                  `update{disabled:false}`,
		"account delete a -y":                               `delete{}`,
		"account rotate a --secret-file -":                  `set_secret{secret:"007" keep_previous:true}`,
		"account rotate a --secret-file - --overlap " +
			"1d": `set_secret{secret:"007" keep_previous:true overlap{seconds:86400}}`,
		"account rotate a --secret-file - --overlap 0":   `set_secret{secret:"007"}`,
		"account rotate a --finish":                      `set_secret{}`,
		"rights grant a --action pub --resource topic:t": `grant{rules{resource:"Topic:t" actions:"Pub"}}`,
		"rights grant a --action All --resource * --deny --default --source " +
			"::1": `grant{rules{resource:"*" actions:"All" ` +
			`deny:true default_policy:true source_ips:"::1"}}`,
		"rights revoke a --resource Group:g":               `revoke{rules{resource:"Group:g" actions:"All"}}`,
		"rights revoke a --resource Group:g --lift-denial": `revoke{rules{resource:"Group:g" actions:"All"} lift_denials:true}`,
		"rights revoke a --all":                            `revoke{rules{resource:"Topic:t" actions:"Pub" deny:true} lift_denials:true}`,
	} {
		want := &config.RightsChange{}
		testkit.Must(t, prototext.Unmarshal([]byte(`account:"a" `+text), want))
		if r, got := n.ctl("\ufeff007\r\n", line); r.code != exitOK || !proto.Equal(got, want) ||
			strings.Contains(r.out+r.err, "007") {
			t.Errorf("%s sends %v: %+v", line, got, r)
		}
	}
	for _, line := range []string{
		"account create a --secret-file -", "account update a", "account rotate a --finish --overlap 1h", "rights revoke a",
		"rights grant a --resource Topic:t", "rights grant a --action Put --resource Topic:t", "rights grant a " +
			"--action Pub --resource t",
		"rights grant a --action Pub --resource Topic:t --source=", "rights revoke a --action= --resource Topic:t",
		"rights import", "rights import - --replace",
	} {
		if r, got := n.ctl("two\nlines\n", line); r.code != exitUsage || got != nil {
			t.Errorf("%s sends %v: %+v", line, got, r)
		}
	}
}

func TestANewSecretIsShownOnlyIfItMayHold(t *testing.T) {
	for failure, shown := range map[error]bool{
		nil: true, config.ErrNotConfirmed: true, rights.ErrAccountExists: false,
		config.ErrNotConfirmed.With("refusal", rights.ErrAccountExists.Reason): false,
	} {
		n := startRightsNode(t)
		n.failure = failure
		line := "account create shop"
		if errors.Is(failure, config.ErrNotConfirmed) { // it is repeated until the timeout
			line += " --timeout 1s"
		}
		r, sent := n.ctl("", line)
		unanswered := func() bool { // The time ran out before the first answer.
			return sent == nil || failure != nil && !strings.Contains(r.err, errdefs.As(failure).Msg)
		}
		for late := time.Now().Add(testkit.Patience); unanswered() && time.Now().Before(late); {
			r, sent = n.ctl("", line)
		}
		secret := sent.GetCreate().GetSecret()
		if len(secret) < 20 || (r.out == secret+"\n") != shown || strings.Contains(r.err, secret) ||
			(r.code == exitOK) != (failure == nil) {
			t.Errorf("with %v: %+v", failure, r)
		}
	}
}

func TestARepeatedChangeIsNotReportedAsNeedless(t *testing.T) {
	for tries, want := range []string{"There is no account a.\n", "Deleted the account a.\n"} {
		n := startRightsNode(t)
		n.unconfirmed, n.same = tries, true
		if r, _ := n.ctl("", "account delete a -y"); r.code != exitOK || r.out != want {
			t.Errorf("after %d tries that were not confirmed: %+v", tries, r)
		}
	}
}

func TestAnEmptyNameListsAllAccounts(t *testing.T) {
	var out strings.Builder
	a := &app{out: &out, errOut: &out, env: func(string) string { return "" }}
	code := a.run(t.Context(), []string{"rights", "list", "", "--addr", startRightsNode(t).addr})
	if code != exitOK || !strings.Contains(out.String(), "Topic:granted") {
		t.Errorf("it exits with %d, and prints %s", code, &out)
	}
}

func TestCredentials(t *testing.T) {
	n, file := startRightsNode(t), filepath.Join(t.TempDir(), "key")
	n.env[keyFileVar] = file
	if r, _ := n.ctl("", "account enable a"); r.code != exitUsage || !strings.Contains(r.err, file) {
		t.Errorf("without the key file: %+v", r)
	}
	first, _ := n.ctl("", "rights keygen "+file)
	again, _ := n.ctl("", "rights keygen "+file)
	keys, err := authz.ReadKeys(file)
	if info, _ := os.Stat(file); err != nil || first.code != exitOK || again.code != exitUsage ||
		info.Mode().Perm() != 0o600 {
		t.Fatal(first, again, err)
	}
	sends := func(flags, token string) {
		t.Helper()
		if r, _ := n.ctl("", "account enable a "+flags); n.token != grpcx.BearerPrefix+token {
			t.Errorf("%v and %q: %+v", n.env, flags, r)
		}
	}
	sends("", keys.RootToken())
	n.env[accountVar], n.env[secretVar] = "alice", "secret\r"
	sends("", rights.Token("alice", "secret"))
	sends("--key-file "+file, keys.RootToken())
	delete(n.env, secretVar)
	if r, _ := n.ctl("", "account enable a"); r.code != exitUsage {
		t.Errorf("without a secret: %+v", r)
	}
}

func TestTheMachinesKeyIsTheLastResort(t *testing.T) {
	n, other := startRightsNode(t), filepath.Join(t.TempDir(), "other.key")
	n.keyFile = filepath.Join(t.TempDir(), "cluster.key")
	sends := func(want string) {
		t.Helper()
		r, _ := n.ctl("", "account enable a")
		if r.code != exitOK || strings.TrimPrefix(n.token, grpcx.BearerPrefix) != want {
			t.Errorf("%v: it sends %q: %+v", n.env, n.token, r)
		}
	}
	keygen := func(file string) (token string) {
		n.ctl("", "rights keygen "+file)
		keys, err := authz.ReadKeys(file)
		testkit.Must(t, err)
		return keys.RootToken()
	}
	sends("")
	sends(keygen(n.keyFile))
	if os.Geteuid() > 0 { // Root may read every file.
		testkit.Must(t, os.Chmod(n.keyFile, 0o200))
		sends("")
		testkit.Must(t, os.Chmod(n.keyFile, 0o600))
	}

	testkit.Must(t, os.WriteFile(n.keyFile, []byte("damaged\n"), 0o600))
	if r, _ := n.ctl("", "account enable a"); r.code != exitUsage || !strings.Contains(r.err, n.keyFile) {
		t.Errorf("with a damaged key file: %+v", r)
	}
	token := keygen(other)
	n.env[keyFileVar] = other
	sends(token)
	n.env = map[string]string{accountVar: "alice", secretVar: "secret"}
	sends(rights.Token("alice", "secret"))
}

func TestImportOfAPlainACL(t *testing.T) {
	n := startRightsNode(t)
	r, first := n.ctl("", "rights import ../../../internal/aclimport/testdata/plain_acl.yml")
	if c := first.GetCreate(); c.GetSecret() != "12345678" || !c.GetSkipExisting() ||
		len(c.GetAccount().GetRules()) != 7 ||
		!strings.HasSuffix(r.out, "Added: shop-service, operator\nExist, and were left as they are: reporting\n") ||
		!strings.Contains(r.err, "note: line 3: the white list") || strings.Contains(r.out+r.err, "12345678") {
		t.Errorf("it sends %v: %+v", first, r)
	}
	r, first = n.ctl("accounts:\r\n- accessKey: a\r\n  secretKey: 0123\r\n  defaultTopicPerm: sub\r\n", "rights import -")
	if first != nil || r.code != exitFailed || !strings.Contains(r.err, "-:3: ") || !strings.Contains(r.err, "-:4: ") {
		t.Errorf("it sends %v: %+v", first, r)
	}
}

func TestDenialsAreSummedAndLeaveOutWhatWasGranted(t *testing.T) {
	r, _ := startRightsNode(t).ctl("", "rights denials")
	out := alignAddresses(r.out)
	if r.code != exitOK || !strings.Contains(out, " 4 shop 10.0.0.7 ACCESS_DENIED Pub Topic:orders\n") ||
		strings.Count(out, "rights grant orders") != 1 || strings.Contains(out, "grant *") ||
		strings.Contains(out, "granted") || strings.Contains(out, "PROMOTE") {
		t.Errorf("%+v", r)
	}
}

func TestAnExportReplacesItsFileAndLeavesNoOther(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "rights.json")
	for _, text := range []string{"first", "next"} {
		err := replaceFile(name, []byte(text))
		got, _ := os.ReadFile(name)
		if all, _ := os.ReadDir(dir); err != nil || string(got) != text || len(all) != 1 {
			t.Errorf("%q of %v: %v", got, all, err)
		}
	}
}

func TestAnImportWarnsOfWhatItCanUndo(t *testing.T) {
	now := time.Now()
	export := dated((&rights.Document{}).EncodeFile(), now.Add(-3*time.Hour))
	if _, err := rights.DecodeFile(export); err != nil || !exportStart.Match(export) {
		t.Fatalf("%s: %v", export, err)
	}
	added := []string{"left"}
	for want, r := range map[string]*configsyncv1.ImportRightsResponse{
		"older than the accounts of this cluster by 2 changes": {Added: added, LaterChanges: 2},
		"undoes all newer changes":                             {Added: added, HomeWasEmpty: true},
		"":                                                     {Kept: added, LaterChanges: 2},
	} {
		got := importWarning(r, ageOf(export, now))
		if !strings.Contains(got, want) || strings.Contains(got, "was made 3") != (want != "") {
			t.Errorf("%v: %q", r, got)
		}
	}
}

func TestNoTextSteersTheTerminal(t *testing.T) {
	const text = "a\x1b[31m\u009b\u202e\nsecond\tline"
	var out strings.Builder
	table(&out, []string{"TAG"}, [][]string{{text}})
	(&stream{w: &out, header: []string{"TAG"}, widths: []int{3}}).row(text)
	if got := out.String(); strings.Count(got, "\n") != 4 {
		t.Errorf("a cell breaks its row: %q", got)
	}
	say(&out, text)
	sayf(&out, "%s", text)
	if got := out.String(); strings.ContainsAny(got, "\x1b\u009b\u202e") {
		t.Errorf("%q", got)
	}
}

func TestTheHeaderIsWhatTheCommandsSend(t *testing.T) {
	n := startRightsNode(t)
	if r, _ := n.ctl("", "account header"); r.code != exitUsage || !strings.Contains(r.err, accountVar) {
		t.Errorf("without credentials: %+v", r)
	}
	n.env[accountVar], n.env[secretVar] = "alice", "secret"
	n.ctl("", "account enable a")
	if r, _ := n.ctl("", "account header"); r.code != exitOK || r.out != "authorization: "+n.token+"\n" {
		t.Errorf("%+v", r)
	}
}
