package authz_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	_ "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	_ "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	_ "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

// TestWhatOnlyNodesMay holds the declarations against a list: the table of rights only shows that they are obeyed.
func TestWhatOnlyNodesMay(t *testing.T) {
	t.Parallel()
	nodes := []string{
		"ReplicationService", "ConfigSyncService", "PushService", "ElectionService", "FetchSnapshot", "CommitDelay", "Enlist",
		"Announce", "FetchRights", "FollowRights", "ListUnread",
	}
	// These show the bytes of all topics, or make a node dial an address of the caller's choice with its token.
	super := []string{"Range", "Checksum", "ReadRollback", "Repair", "Diff", "Import", "ChangeMembers", "RelayChecks"}
	super = append(super, "GiveUpArchivedPast")
	for _, m := range rightstest.Methods() {
		r, err := authz.RightOf(m)
		name := string(m.Name())
		node := (slices.Contains(nodes, string(m.Parent().Name())) || slices.Contains(nodes, name)) && name != "TransferLeadership"
		if err != nil || node && !r.Node || slices.Contains(super, name) && !r.Super {
			t.Errorf("%s declares %q: %v", m.FullName(), r.Text, err)
		}
	}
}

func TestServerDoesNotStartWithoutARight(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{authz.Off, authz.Enforce} {
		server, err := grpcx.NewServer(grpcx.ServerOptions{Guard: open(t, mode).Guard})
		testkit.Must(t, err)
		v2.RegisterMessagingServiceServer(server, v2.UnimplementedMessagingServiceServer{})
		if err := server.Serve(t.Context(), listen(t)); errdefs.ReasonOf(err) != authz.ErrNoRight.Reason ||
			!strings.Contains(err.Error(), "MessagingService.QueryRoute") {
			t.Errorf("mode %s: %v", mode, err)
		}
	}
}

func TestCallers(t *testing.T) {
	bothWays(t, func(t *testing.T, direct bool) {
		p := open(t, authz.Enforce).serve()
		is(t, "no document", p.get(direct, rightstest.As("app"), "orders"), rights.ErrNotLoaded)
		is(t, "no document, no credentials", p.get(direct, nil, "orders"), rights.ErrNotLoaded)
		is(t, "a node", p.get(direct, p.Credentials(), "orders"), nil)
		is(t, "root", p.get(direct, authz.Root(p.Cluster.Keys), "orders"), nil)

		p.Install(p.Cluster.Document(p.Account("app", "Sub Topic:orders")))
		is(t, "granted", p.get(direct, rightstest.As("app"), "orders"), nil)
		is(t, "no credentials", p.get(direct, nil, "orders"), rights.ErrNoCredentials)
		wrong, unknown := p.get(direct, authz.Account("app", "x"), "orders"), p.get(direct, rightstest.As("who"), "orders")
		is(t, "wrong secret", wrong, rights.ErrBadCredentials)
		if fmt.Sprint(wrong) != fmt.Sprint(unknown) {
			t.Errorf("the errors reveal which account exists: %v, %v", wrong, unknown)
		}
		const helps = "tandemctl rights grant app --action Sub --resource Topic:other"
		if err := p.get(direct, rightstest.As("app"), "other"); !strings.Contains(fmt.Sprint(err), helps) {
			t.Errorf("another topic: %v", err)
		}
		if e := errdefs.As(p.get(direct, rightstest.As("app"), "")); e == nil || e.Field != "topic" {
			t.Errorf("no topic: %v", e)
		}

		p.Install(p.Cluster.Document(p.Account(rights.Anonymous, "Sub Topic:orders")))
		is(t, "anonymous", p.get(direct, nil, "orders"), nil)
		is(t, "a wrong secret is not anonymous", p.get(direct, authz.Account("app", "x"), "orders"), rights.ErrBadCredentials)
		for _, header := range []string{"", "Bearer", "Bearer ", "Basic YTpi", "Bearer :", "Bearer no-colon"} {
			ctx := metadata.AppendToOutgoingContext(t.Context(), grpcx.AuthorizationHeader, header)
			_, err := storagev1.NewMessageServiceClient(p.dial(direct, nil)).Get(ctx, &storagev1.GetRequest{Topic: "orders"})
			is(t, "header "+header, err, rights.ErrBadCredentials)
		}
	})
}

func TestUncheckedAnswersAreWithheld(t *testing.T) {
	bothWays(t, func(t *testing.T, direct bool) {
		p := open(t, authz.Enforce).serve()
		p.Install(p.Cluster.Document(p.Account("app")))
		c := storagev1.NewMessageServiceClient(p.dial(direct, rightstest.As("app")))
		_, err := c.Put(t.Context(), &storagev1.PutRequest{})
		is(t, "a call", err, authz.ErrUnchecked)
		stream, err := c.WatchQueues(t.Context(), &storagev1.WatchQueuesRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		is(t, "a stream", err, authz.ErrUnchecked)
	})
}

func TestChangeEndsStreams(t *testing.T) {
	bothWays(t, func(t *testing.T, direct bool) {
		p := open(t, authz.Enforce).serve()
		both := p.Account("app", "Sub Topic:a", "Sub Topic:b")
		p.Install(p.Cluster.Document(both))
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()
		c := storagev1.NewMessageServiceClient(p.dial(direct, rightstest.As("app")))
		tail := func(topic string) func() error {
			s, err := c.GetStream(ctx, &storagev1.GetStreamRequest{Topic: topic})
			if err == nil {
				_, err = s.Recv()
			}
			testkit.Must(t, err)
			return func() error { _, err := s.Recv(); return err }
		}
		a, b := tail("a"), tail("b")
		puts, err := c.PutStream(ctx)
		testkit.Must(t, err)
		echo := func() error {
			_ = puts.Send(&storagev1.PutStreamRequest{})
			_, err := puts.Recv()
			return err
		}
		is(t, "puts", echo(), nil)

		p.Install(p.Cluster.Document(p.Account("app", "Sub Topic:b")))
		is(t, "the stream of the revoked topic", a(), rights.ErrDenied)
		is(t, "puts after that", echo(), nil)

		both.SetSecret(p.Cluster.Keys, "another", false, time.Time{})
		p.Install(p.Cluster.Document(both))
		is(t, "the other stream, after a new secret", b(), rights.ErrBadCredentials)
		_, err = puts.Recv()
		is(t, "a handler that waits for a request", err, rights.ErrBadCredentials)
	})
}

func TestWatch(t *testing.T) {
	t.Parallel()
	p := open(t, authz.Enforce)
	p.Install(p.Cluster.Document(p.Account("app", "Sub Group:g", "Sub Topic:t")))
	c := p.caller("app")
	ctx, stop := c.Watch(t.Context())
	defer stop()
	is(t, "hold", c.Hold(rights.Sub, rights.Group("g")), nil)
	p.Install(p.Cluster.Document(p.Account("app", "Sub Group:g")))
	is(t, "another right is revoked", context.Cause(ctx), nil)
	p.Install(p.Cluster.Document(p.Account("app")))
	is(t, "its own is", context.Cause(ctx), rights.ErrDenied)
}

func TestAuditModeServesAndRecords(t *testing.T) {
	t.Parallel()
	p := open(t, authz.Audit).serve()
	is(t, "no document", p.get(false, nil, "orders"), nil)
	p.Install(p.Cluster.Document(p.Account("app")))
	for range 3 {
		is(t, "no right", p.get(false, rightstest.As("app"), "orders"), nil)
	}
	list := func(as grpcx.Credentials) (*authzv1.ListDenialsResponse, error) {
		return authzv1.NewGuardServiceClient(p.dial(false, as)).ListDenials(t.Context(), &authzv1.ListDenialsRequest{})
	}
	got, err := list(rightstest.As(rightstest.Admin))
	testkit.Must(t, err)
	d := got.GetDenials()[0]
	if row := fmt.Sprint(d.GetAccount(), " ", d.GetAction(), " ", d.GetResource(), " ", d.GetCount()); row != "app Sub Topic:orders 3" ||
		!strings.Contains(d.GetRemedy(), "rights grant app") || got.GetStatus().GetMode() != authz.Audit || got.GetStatus().GetCounter() != 1 {
		t.Errorf("denials: %v", got)
	}
	if l := p.lines()[0]; l["decision"] != "would be denied" || l["reason"] != rights.ErrNotLoaded.Reason || l["version"] != "none" {
		t.Errorf("the first line: %v", l)
	}
	_, err = list(rightstest.As("app"))
	is(t, "a strict method", err, rights.ErrDenied)
	if !p.caller("app").May(rights.Sub, rights.Topic("orders")) {
		t.Error("mode audit filters lists")
	}
}

func TestOff(t *testing.T) {
	t.Parallel()
	p := open(t, authz.Off).serve()
	is(t, "a wrong secret", p.get(false, authz.Account("a", "b"), "orders"), nil)
	_, err := authzv1.NewGuardServiceClient(p.dial(false, nil)).ListDenials(t.Context(), &authzv1.ListDenialsRequest{})
	is(t, "a strict method", err, authz.ErrOff)
	_, err = storagev1.NewStorageAdminServiceClient(p.dial(false, nil)).FlushNow(t.Context(), &storagev1.FlushNowRequest{})
	is(t, "an admin call", err, nil)
	if lines := p.lines(); len(lines) != 1 || lines[0]["method"] != storagev1.StorageAdminService_FlushNow_FullMethodName {
		t.Errorf("the audit file: %v", lines)
	}
	p.WarnIfOpen(&net.TCPAddr{IP: net.IPv6loopback})
	p.WarnIfOpen(&net.TCPAddr{IP: net.IPv6zero, Port: 10911})
	if n := strings.Count(p.log.String(), "rights are off"); n != 1 || !strings.Contains(p.log.String(), "[::]:10911") {
		t.Errorf("the log: %s", p.log)
	}
}

func TestAuditLogHasAdminCallsAndNoSecret(t *testing.T) {
	t.Parallel()
	p := open(t, authz.Enforce).serve()
	p.Install(p.Cluster.Document(p.Account("op", "Update Cluster:c", "Sub Topic:orders")))
	is(t, "a read", p.get(false, rightstest.As("op"), "orders"), nil)
	_, err := storagev1.NewStorageAdminServiceClient(p.dial(false, rightstest.As("op"))).FlushNow(t.Context(), &storagev1.FlushNowRequest{})
	is(t, "an admin call", err, nil)
	lines := p.lines()
	if l := lines[len(lines)-1]; len(lines) != 1 || l["event"] != "call" || l["account"] != "op" || l["resource"] != "Cluster:c" ||
		l["method"] != storagev1.StorageAdminService_FlushNow_FullMethodName || l["version"] != "1.1" || l["address"] == nil {
		t.Errorf("the audit file: %v", lines)
	}

	other := rightstest.New(t)
	shown := fmt.Sprintf("%+v %#[1]v", grpcx.ClientOptions{Credentials: rightstest.As("op")})
	tokens := []string{authz.Account("op", "typo").Token(), other.Keys.NodeToken(), "a b:c", rightstest.SecretPrefix + "op"}
	tokens = append(tokens, authz.Account(rightstest.SecretPrefix+"op", "op").Token()) // key and secret are swapped
	for _, token := range tokens {
		ctx := metadata.AppendToOutgoingContext(t.Context(), grpcx.AuthorizationHeader, grpcx.BearerPrefix+token)
		_, err := storagev1.NewMessageServiceClient(p.dial(false, nil)).Get(ctx, &storagev1.GetRequest{Topic: "orders"})
		shown += err.Error()
	}
	shown += fmt.Sprint(p.lines(), p.Denials(), p.log)
	for _, token := range []string{tokens[0], tokens[1], tokens[3], rightstest.As("op").Token(), p.Key} {
		if secret := token[strings.Index(token, ":")+1:]; strings.Contains(shown, secret) {
			t.Errorf("%s is in %s", secret, shown)
		}
	}
}

func TestDenialsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := open(t, authz.Enforce)
		go func() { _ = p.Run(t.Context()) }()
		p.Install(p.Cluster.Document(p.Account("app")))
		c := p.caller("app")
		for range 100 {
			_ = c.Check(rights.Pub, rights.Topic("orders"))
		}
		synctest.Sleep(9 * time.Second)
		if len(p.lines()) != 1 {
			t.Errorf("within 10 s: %v", p.lines())
		}
		testkit.Must(t, os.Rename(p.auditFile, p.auditFile+".1"))
		synctest.Sleep(2 * time.Second)
		if len(p.lines()) != 1 || p.lines()[0]["count"] != 99.0 {
			t.Errorf("after 10 s, in a new file: %v", p.lines())
		}
		for i := range 3000 {
			_ = c.Check(rights.Pub, rights.Topic(strconv.Itoa(i)+strings.Repeat("\xff", 1000)))
		}
		d := p.Denials()
		if len(d.GetDenials()) != 1024 || d.GetDropped() != 3001-1024 || d.GetStatus().GetDenials() != 3100 || len(p.lines()) > 51 ||
			!strings.HasPrefix(d.GetDenials()[0].GetResource(), "Topic:2999") || len(d.GetDenials()[0].GetRemedy()) > 500 {
			t.Errorf("%d rows, %d dropped, %d lines, first %v", len(d.GetDenials()), d.GetDropped(), len(p.lines()), d.GetDenials()[0])
		}
	})
}

func TestKeysFollowTheirFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, next := open(t, authz.Enforce), rightstest.New(t)
		go func() { _ = p.Run(t.Context()) }()
		p.Install(p.Cluster.Document(p.Account("app")))
		sends := p.Credentials()
		oldNode := p.NewCaller("/m", authz.Origin{}, "", authz.ByToken(sends.Token()))
		ofNode, stop := oldNode.Watch(t.Context())
		defer stop()
		ctx, stop := p.NewCaller("/m", authz.Origin{}, "", authz.ByToken(p.Cluster.Keys.RootToken())).Watch(t.Context())
		defer stop()
		write := func(text string) {
			testkit.Must(t, os.WriteFile(p.KeyFile, []byte(text), 0o600))
			synctest.Sleep(1500 * time.Millisecond)
		}
		write(next.Key + "\r\n" + p.Key)
		if sends.Token() != next.Keys.NodeToken() || ctx.Err() != nil || ofNode.Err() != nil {
			t.Errorf("with both keys: %v, %v", p.Status(), ctx.Err())
		}
		write("half a k")
		if p.caller("app").Authenticate() != nil || !strings.Contains(p.Status().GetProblem(), "line 1") {
			t.Errorf("with a damaged file: %v", p.Status())
		}
		write(next.Key)
		is(t, "root's stream with the removed key", context.Cause(ctx), rights.ErrWrongKey)
		is(t, "a node's stream", context.Cause(ofNode), rights.ErrKeyRemoved)
		late, stop := oldNode.Watch(t.Context())
		defer stop()
		is(t, "a node's stream that began during the change", context.Cause(late), rights.ErrKeyRemoved)
		is(t, "a node's new call", p.NewCaller("/m", authz.Origin{}, "", authz.ByToken(p.Cluster.Keys.NodeToken())).Authenticate(), rights.ErrWrongKey)
		if s := p.Status(); s.GetUnreadableAccounts() != 2 || s.GetProblem() != "" {
			t.Errorf("without the key of the secrets: %v", s)
		}
	})
}

// certificate writes a key with a certificate of this name, which is its own CA.
func certificate(t *testing.T, name string) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testkit.Must(t, err)
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true,
		BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour),
	}
	cert, errCert := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	private, errKey := x509.MarshalPKCS8PrivateKey(key)
	file := filepath.Join(t.TempDir(), "both.pem")
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	testkit.Must(t, errors.Join(errCert, errKey, os.WriteFile(file, both, 0o600)))
	return file
}

func TestCertificateSelectsTheAccount(t *testing.T) {
	t.Parallel()
	p, file := open(t, authz.Enforce), certificate(t, "shop")
	p.tls = grpcx.TLS{CertFile: file, KeyFile: file, CAFile: file}
	app := p.serve().Account("app", "Sub Topic:orders")
	app.Certificates = []string{"shop"}
	p.Install(p.Cluster.Document(app, p.Account("other")))
	is(t, "by certificate", p.get(false, nil, "orders"), nil)
	is(t, "a token comes first", p.get(false, rightstest.As("other"), "orders"), rights.ErrDenied)
	p.tls = grpcx.TLS{CAFile: file}
	is(t, "without a certificate", p.get(false, nil, "orders"), rights.ErrNoCredentials)
	unverified := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{DNSNames: []string{"shop"}}}}
	is(t, "not verified", p.NewCaller("/m", authz.Origin{}, "", authz.ByConnection(unverified)).Authenticate(), rights.ErrNoCredentials)
}

func TestSection(t *testing.T) {
	t.Parallel()
	key := rightstest.New(t).KeyFile
	for _, tc := range []struct {
		section   authz.Section
		listen    string
		encrypted bool
		refuses   string
	}{
		{authz.Section{}, ":1", false, ""},
		{authz.Section{Mode: "Enforce", KeyFile: key}, "localhost:1", false, ""},
		{authz.Section{Mode: "on", KeyFile: key}, "[::1]:1", false, "rights.mode"},
		{authz.Section{Mode: "audit"}, "[::1]:1", false, "rights.keyFile"},
		{authz.Section{Mode: "audit", KeyFile: key + "x"}, "[::1]:1", false, "rights.keyFile"},
		{authz.Section{Mode: "audit", KeyFile: key}, ":1", false, "rights.allowPlainText"},
		{authz.Section{Mode: "audit", KeyFile: key, Source: []string{"mq:1"}}, "[::1]:1", false, "rights.allowPlainText"},
		{authz.Section{KeyFile: key}, ":1", false, ""},
		{authz.Section{OpenTo: []string{"203.0.113.0/24", "mq"}}, ":1", false, "rights.openTo"},
		{authz.Section{Mode: "audit", KeyFile: key}, ":1", true, ""},
		{authz.Section{Mode: "audit", KeyFile: key, AllowPlainText: true}, ":1", false, ""},
		{authz.Section{Home: []string{"mq"}}, ":1", false, "rights.home[0]"},
		{authz.Section{File: "f", Source: []string{"mq:1"}}, ":1", false, "rights.file"},
	} {
		if e := errdefs.As(tc.section.Validate(nil, tc.encrypted, tc.listen)); (e == nil) != (tc.refuses == "") || e != nil && e.Field != tc.refuses {
			t.Errorf("%+v: %v", tc, e)
		}
	}
	if _, err := grpcx.NewDialer(grpcx.ClientOptions{Credentials: authz.Account("app\r", "x")}); errdefs.ClassOf(err) != errdefs.InvalidArgument {
		t.Errorf("an account with a line end: %v", err)
	}
}

func TestCheckAllocatesNothing(t *testing.T) {
	for mode, topic := range map[string]string{authz.Enforce: "orders-1", authz.Audit: "denied"} {
		p := open(t, mode)
		app := p.Account("app", "Pub Topic:orders-*")
		app.Quota.SendMessages = 1 << 40
		p.Install(p.Cluster.Document(app))
		c, ctx := p.caller("app"), context.WithoutCancel(t.Context())
		if n := testing.AllocsPerRun(1000, func() { _, _ = c.Check(rights.Pub, rights.Topic(topic)), c.Send(ctx, 1, 100) }); n != 0 {
			t.Errorf("mode %s: %v allocations for a message", mode, n)
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	p := open(b, authz.Enforce)
	p.Install(p.Cluster.Document(p.Account("app", "Pub Topic:orders", "Sub Group:g*")))
	c := p.caller("app")
	for b.ReportAllocs(); b.Loop(); {
		if err := c.Check(rights.Pub, rights.Topic("orders")); err != nil {
			b.Fatal(err)
		}
	}
}
