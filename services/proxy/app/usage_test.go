package app

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// twoMeteredProxies returns two proxies with a topic, before nodes to which no other test's proxies report.
func twoMeteredProxies(t *testing.T) (first, second *rig) {
	nodes, err := startSecured(scratch, filepath.Join(scratch, fmt.Sprint("usage", serial.Add(1))), cluster.Services)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = nodes.Close() })
	start := func(kind string) *rig {
		return newRigAt(t, func() (*cluster.Cluster, error) { return nodes, nil }, kind, func(c *Config) {
			c.Rights.Mode, c.Rights.KeyFile = authz.Enforce, nodes.KeyFile()
		})
	}
	first = start("NORMAL")
	return first, start("").on(first.name.GetName())
}

// at returns the rig's account at another proxy, when that knows the account as it is now.
func (r *rig) at(proxy *rig) *rig {
	other := proxy.by(r.account)
	other.update(&configsyncv1.UpdateAccount{})
	return other
}

// ask decodes the answer to a method of the admin API.
func ask[R proto.Message](r *rig, method, request string, into R) R {
	r.t.Helper()
	r.must(prototext.Unmarshal([]byte(r.adminSays(method, request)), into))
	return into
}

// awaitClients waits until a list has the clients, each as "account protocol secret", and all proxies have answered.
func (r *rig) awaitClients(request string, want ...string) (all []*clusterv1.Client) {
	r.t.Helper()
	slices.Sort(want)
	var got []string
	if r.broker.Await(r.ctx(), "the clients", func() bool {
		resp := ask(r, "ListClients", request, &adminv1.ListClientsResponse{})
		all, got = resp.GetClients(), nil
		for _, c := range all {
			got = append(got, fmt.Sprint(c.GetAccount(), " ", c.GetProtocol(), " ", c.GetSecret()))
		}
		slices.Sort(got)
		return slices.Equal(got, want) && len(resp.GetMissing()) == 0
	}) != nil {
		r.t.Fatalf("ListClients %s: got %q, want %q", request, got, want)
	}
	return all
}

func TestUsageOfBothProtocolsAtTwoProxies(t *testing.T) {
	t.Parallel()
	first, second := twoMeteredProxies(t)
	shop, watcher := first.may("Pub,Sub Topic:$", "Sub Group:$"), first.may("Get Cluster:*")
	name := shop.account.key
	asCart := metadata.AppendToOutgoingContext(t.Context(), append(shop.account.headers(),
		"x-mq-client-id", "cart", "x-mq-language", "GO", "x-mq-client-version", "5.1.2")...)
	shop.expect(v2.Code_OK)(shop.SendMessage(asCart,
		&v2.SendMessageRequest{Messages: []*v2.Message{shop.message("12345", nil), shop.message("678", nil)}}))
	classic := shop.at(second).classic()
	classic.header.Version = remoting.Version
	classic.join("TAG", "*").put("90")
	pulled := classic.call(0, 11, pullFields(0, 0), "")
	classic.call(16, 310, with(classic.sendFields(), "b", "forbidden"), "x")
	classic.call(13, 310, classic.sendFields(), "")
	shop.update(&configsyncv1.UpdateAccount{SendBytes: new(int64(1))})
	cart := func(code v2.Code, topic string) {
		t.Helper()
		m := shop.on(topic).message("0123456789", nil)
		shop.expect(code)(shop.SendMessage(asCart, &v2.SendMessageRequest{Messages: []*v2.Message{m}}))
	}
	cart(v2.Code_OK, shop.name.GetName())
	cart(v2.Code_TOO_MANY_REQUESTS, shop.name.GetName())
	cart(v2.Code_FORBIDDEN, "forbidden")

	clients := watcher.awaitClients("", name+" grpc SECRET_CURRENT", name+" classic SECRET_CURRENT")
	describe := func(c *clusterv1.Client) string {
		return strings.Join([]string{c.GetClientId(), c.GetLanguage(), c.GetVersion(), c.GetProxy()}, " ")
	}
	if describe(clients[0]) != classic.id+" JAVA 4.9.7 "+second.cfg.Listen ||
		clients[0].GetAddress() != classic.nc.LocalAddr().String() ||
		describe(clients[1]) != "cart GOLANG 5.1.2 "+first.cfg.Listen {
		t.Errorf("the clients are %v", clients)
	}
	want := &clusterv1.Totals{
		SentMessages: 4, SentBytes: 20, OverQuota: 1, Denied: 2, FailedSends: 1,
		ReceivedMessages: int64(len(classic.records(pulled))), ReceivedBytes: int64(len(pulled.body)),
	}
	accounts := ask(watcher.at(second), "ListAccountUsage", "", &adminv1.ListAccountUsageResponse{}).GetAccounts()
	if len(accounts) != 1 || accounts[0].GetClients() != 2 || !proto.Equal(accounts[0].GetTotals(), want) {
		t.Errorf("got %v, want %v", accounts, want)
	}
	watcher.adminFails("ListClients", `order_by:"size"`, "INVALID_FIELD")
	first.must(classic.nc.Close())
	watcher.awaitClients("", name+" grpc SECRET_CURRENT")
}

func TestAnAccountSeesOnlyItsOwnUsage(t *testing.T) {
	t.Parallel()
	first, second := twoMeteredProxies(t)
	first.must(first.broker.AddTopic(first.ctx(), "wages", "NORMAL"))
	shop, payroll := first.may("Pub Topic:$"), first.may("Pub Topic:wages").at(second).on("wages")
	shop.send(shop.message("an order", nil))
	payroll.classic().put(strings.Repeat("a wage", 1000))
	own := shop.account.key + " grpc SECRET_CURRENT"
	first.node().awaitClients("", own, payroll.account.key+" classic SECRET_CURRENT")
	shop.awaitClients("", own)
	shop.adminFails("ListAccountUsage", `account:"`+payroll.account.key+`"`, "ACCESS_DENIED")
	all := ask(first.node(), "ListTopicUsage", `order_by:"stored_bytes"`, &adminv1.ListTopicUsageResponse{}).GetTopics()
	if len(all) != 2 || all[0].GetTopic() != "wages" || all[0].GetStoredBytes() < 6000 || all[0].GetMessages() != 1 {
		t.Fatalf("the topics are %v", all)
	}
	seen := ask(shop, "ListTopicUsage", "", &adminv1.ListTopicUsageResponse{})
	if len(seen.GetTopics()) != 1 || seen.GetTotalStoredBytes() != all[1].GetStoredBytes() {
		t.Errorf("the account sees %v", seen)
	}

	// The console and tandemctl may call the nodes with the account's own credentials.
	direct, err := admin.Open(t.Context(), first.broker.Addrs,
		admin.Options{Credentials: authz.Account(shop.account.key, shop.account.secret)})
	first.must(err)
	defer direct.Close()
	clients, missing, err := direct.Clients(t.Context(), "", false)
	topics, failed := direct.TopicUsage(t.Context(), "")
	if len(clients) != 1 || len(topics) != 1 || len(missing) > 0 || err != nil || failed != nil {
		t.Errorf("at the nodes, the account sees %v and %v; %v, %v, %v", clients, topics, missing, err, failed)
	}
}

func TestARotationWaitsForTheClientsWithThePreviousSecret(t *testing.T) {
	t.Parallel()
	first, second := twoMeteredProxies(t)
	root, old := first.may("Super"), first.may("Pub Topic:$")
	name, renewed := old.account.key, login{key: old.account.key, secret: "the second secret"}
	rotate := func(fields string) string { return `name:"` + name + `" ` + fields }
	classic := old.at(second).classic()
	classic.put("before")
	conn := servicetest.Dial(t, first.cfg.Listen)
	old.MessagingServiceClient = v2.NewMessagingServiceClient(conn)
	old.send(old.message("before", nil))
	root.adminSays("RotateSecret", rotate(`secret:"the second secret"`), "true")
	old.at(second)

	// Neither client has made a request since.
	root.awaitClients("previous_secret_only:true", name+" grpc SECRET_PREVIOUS", name+" classic SECRET_PREVIOUS")
	root.adminFails("RotateSecret", rotate("finish:true"), "SECRET_IN_USE")
	root.adminFails("RotateSecret", rotate("finish:true validate_only:true"), "SECRET_IN_USE")
	root.adminFails("RotateSecret", rotate(`secret:"the third secret"`), "SECRET_IN_USE")
	root.adminSays("RotateSecret", rotate(`secret:"the second secret"`))
	root.adminSays("RotateSecret", rotate(`secret:"the third secret" overlap{} validate_only:true`), "true")

	old.by(renewed).send(old.message("with the new secret", nil))
	root.awaitClients("", name+" grpc SECRET_CURRENT", name+" classic SECRET_PREVIOUS")
	root.adminFails("RotateSecret", rotate("finish:true"), "SECRET_IN_USE")
	root.adminSays("RotateSecret", rotate("finish:true force:true"), "true")
	root.awaitClients("", name+" grpc SECRET_CURRENT", name+" classic SECRET_INVALID")

	root.adminSays("RotateSecret", rotate(`secret:"the third secret"`), "true")
	root.adminFails("RotateSecret", rotate("finish:true"), "SECRET_IN_USE")
	first.must(conn.Close())
	root.awaitClients("previous_secret_only:true")
	root.adminSays("RotateSecret", rotate("finish:true"), "true")
}

// A proxy of version 0.9.0 reports, but takes no questions.
func TestAProxyThatDoesNotAnswerIsNamedAndHoldsUpARotation(t *testing.T) {
	t.Parallel()
	first, _ := twoMeteredProxies(t)
	root, name := first.may("Super"), first.may().account.key
	root.adminSays("RotateSecret", `name:"`+name+`" secret:"the second secret"`, "true")
	root.awaitClients("")
	registry := clusterv1.NewProxyRegistryServiceClient(servicetest.Dial(t, first.broker.SyncAddrs[0]))
	_, err := registry.Announce(first.node().ctx(),
		&clusterv1.AnnounceRequest{Proxy: &clusterv1.Proxy{Host: "old", Listen: "192.0.2.1:8081", Version: "0.9.0"}})
	first.must(err)
	root.adminSays("ListClients", "", "TOO_OLD_FOR_USAGE", "192.0.2.1:8081")
	root.adminFails("RotateSecret", `name:"`+name+`" finish:true`, "SECRET_USE_UNKNOWN")
	root.adminSays("RotateSecret", `name:"`+name+`" finish:true force:true`, "true")
	root.adminSays("RotateSecret", `name:"`+name+`" finish:true`)
}
