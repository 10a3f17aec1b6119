package app

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	reflection "google.golang.org/grpc/reflection/grpc_reflection_v1"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// The requests of the walk name the topic, consumer group and account walkNamed. None of them names walkUnnamed.
const walkNamed, walkUnnamed, walkBody = "private-payroll", "private-merger", "confidential body"

const walkID = "7F00000100002A9F00000000000000AB"

// plausibleRequests has a request for each method that would show or change something.
var plausibleRequests = map[string]string{
	"GetLayout": "", "GetClusterStatus": "view:2", "WatchClusterStatus": "view:2", "ListConsumerNotices": "",
	"Promote": `broker:"east" node_id:1`, "Demote": `broker:"east" node_id:0`,
	"ChangeSite":   `broker:"east" address:"STORAGE" action:1`,
	"RetireBroker": `broker:"east" force:true`, "ReinstateBroker": `broker:"east"`,
	"ListEvents": "",

	"CreateTopic": `topic{name:"$-new"}`, "GetTopic": `name:"$"`, "ListTopics": `prefix:"p"`, "GetTopicSize": `name:"$"`,
	"UpdateTopic": `topic{name:"$" read_queues:9} update_mask{paths:"read_queues"}`, "DeleteTopic": `name:"$"`,
	"CreateConsumerGroup": `group{name:"$-new"}`, "GetConsumerGroup": `name:"$"`, "ListConsumerGroups": `prefix:"p"`,
	"UpdateConsumerGroup": `group{name:"$" retry_max_times:3} update_mask{paths:"retry_max_times"}`,
	"DeleteConsumerGroup": `name:"$"`, "DeleteIdleConsumerGroups": `idle_for{seconds:120}`,

	"ListLag": `group:"$"`, "DescribeConsumerGroup": `group:"$"`, "ListMembers": `group:"$"`,
	"ListConsumerOffsets": `topic:"$"`, "CommitOffset": `broker:"east" group:"$" topic:"$" offset:1`,
	"ResetOffsets": `group:"$" topic:"$" latest:true`, "ListDelayOffsets": "",
	"ResetDelayOffset": `broker:"east" level:1 offset:0`,

	"FindMessages": `topic:"$"`, "ReadMessageBody": `position{broker:"east" topic:"$"} message_id:"` + walkID + `"`,
	"CountDeadLetters": `group:"$"`,
	"ListDeadLetters":  `group:"$"`, "ExportDeadLetters": `group:"$"`, "ResendDeadLetters": `group:"$"`,

	"ListTopicUsage": `prefix:"p"`, "ListAccountUsage": "", "ListClients": "",

	"WhoAmI": "", "CreateAccount": `account{name:"$-new" super:true} secret:"a secret"`, "GetAccount": `name:"$"`,
	"ListAccounts": "", "UpdateAccount": `account{name:"$" super:true} update_mask{paths:"super"}`,
	"RotateSecret": `name:"$" secret:"another secret"`, "DeleteAccount": `name:"$"`,
	"SetRules":     `name:"$" rules{resource:"*" actions:"All"}`,
	"GrantRights":  `name:"$" rules{resource:"*" actions:"All"}`,
	"RevokeRights": `name:"$" rules{resource:"Topic:$" actions:"All"}`,
	"ExplainRight": `name:"$" action:"Pub" resource:"Topic:$"`, "ListDenials": "",
}

func isAdminChange(method string) bool {
	return adminMethods()[method].Input().Fields().ByName("validate_only") != nil
}

func TestTheAdminAPIOpensNoDoor(t *testing.T) {
	t.Parallel()
	nodes := startEnforcingPair(t)
	proxy := func(t *testing.T, mode, setting string) *rig {
		return newRigAt(t, func() (*cluster.Cluster, error) { return nodes, nil }, "", func(c *Config) {
			c.Listen, c.AdminAPI, c.Classic.AllowAdmin = onAllInterfaces(c.Listen), setting, true
			c.Classic.ClusterName = "DefaultCluster"
			c.Rights = authz.Section{Mode: mode, KeyFile: nodes.KeyFile(), AllowPlainText: true}
		}).on(walkNamed)
	}
	r := proxy(t, authz.Enforce, adminAuto)
	r.fillForWalk()
	r.on(walkUnnamed).fillForWalk()
	admin, watcher, excluded, updater := r.may("Super"), r.may("Get Cluster:prod"), r.may("All *"), r.may("Update *")
	admin.adminSays("GrantRights", `name:"`+excluded.account.key+`" rules{resource:"Cluster:prod" actions:"All" deny:true}
		rules{resource:"Topic:*" actions:"All" deny:true} rules{resource:"Group:*" actions:"All" deny:true}`)
	// The last grant names the cluster as classic clients see it here, which gives no right at the nodes.
	weak := []*rig{excluded, r.may(), r.may("All Topic:other", "All Group:other", "All Cluster:DefaultCluster")}
	r.must(nodes.Await(r.ctx(), "the real names of the broker group and the cluster", func() bool {
		_, err := watcher.admin("ListDelayOffsets", `broker:"east"`)
		return err == nil
	}))
	before := r.walkState()
	off, audit, auditOn := proxy(t, authz.Off, adminAuto), proxy(t, authz.Audit, adminAuto), proxy(t, authz.Audit, adminOn)
	r.must(nodes.Await(r.ctx(), "the accounts at each proxy", func() bool {
		return errors.Join(audit.env.Ready(t.Context()), auditOn.env.Ready(t.Context())) == nil
	}))
	served := r.node().reflectedServices()
	for method, m := range adminMethods() {
		request, known := plausibleRequests[method]
		if !known || !strings.Contains(served, string(m.Parent().FullName())) {
			t.Errorf("%s lacks a plausible request, or reflection does not show it", method)
			continue
		}
		request = strings.ReplaceAll(request, "STORAGE", nodes.Nodes[1].Addr)
		admin.expectPlausible(method, request)
		r.adminFails(method, request, "NO_CREDENTIALS")
		r.by(login{key: admin.account.key, secret: "wrong"}).adminFails(method, request, "BAD_CREDENTIALS")
		watcher.expectNoAccess(method, request, walkBody)
		for _, user := range weak {
			user.expectNoAccess(method, request, walkBody, walkNamed, walkUnnamed)
		}
		if isAdminChange(method) { // The way to ACLs opens no change.
			audit.adminFails(method, request, "NO_CREDENTIALS")
			audit.by(excluded.account).expectNoAccess(method, request)
		}
		if m.Parent().Name() == "AccountService" {
			off.adminFails(method, request, "RIGHTS_OFF")
			auditOn.adminFails(method, request, "NO_CREDENTIALS")
			auditOn.by(excluded.account).expectNoAccess(method, request, walkNamed, walkUnnamed)
		} else {
			off.adminFails(method, request, "ADMIN_API_OFF")
		}
	}
	for _, method := range []string{"UpdateTopic", "UpdateConsumerGroup"} { // The right to update does not create.
		updater.on("new").adminFails(method, plausibleRequests[method]+" allow_missing:true", "ACCESS_DENIED")
	}
	admin.adminFails("DeleteAccount", `name:"`+admin.account.key+`"`, "LAST_ADMIN")
	if after := r.walkState(); after != before {
		t.Errorf("the cluster has changed from\n%s\nto\n%s", before, after)
	}
	// The walk would have noticed both a leak and a change.
	for _, method := range []string{"FindMessages", "ReadMessageBody", "ExportDeadLetters"} {
		admin.adminSays(method, plausibleRequests[method], walkBody)
	}
	watcher.adminSays("ListLag", "", walkUnnamed)
	admin.adminSays("ResetOffsets", plausibleRequests["ResetOffsets"])
	if r.walkState() == before {
		t.Error("a reset does not show in the state")
	}
}

// expectPlausible shows that nothing but the caller is wrong with a request. It tries a change with validate_only.
func (r *rig) expectPlausible(method, request string) {
	if isAdminChange(method) {
		request += " validate_only:true"
	}
	// The only broker group cannot be retired, for example.
	if _, err := r.admin(method, request); err != nil && errdefs.ClassOf(err) != errdefs.FailedPrecondition {
		r.t.Errorf("%s %s fails for an admin: %v", method, request, err)
	}
}

// expectNoAccess expects that a change is denied, and that a read shows none of the texts. It also sends an empty
// request, because an empty name often means all.
func (r *rig) expectNoAccess(method, plausible string, hidden ...string) {
	if isAdminChange(method) {
		r.adminFails(method, plausible, "ACCESS_DENIED")
		r.adminFails(method, plausible+" validate_only:true", "ACCESS_DENIED")
	}
	for _, request := range []string{plausible, ""} {
		shown, err := r.admin(method, request)
		refused := errdefs.ClassOf(err) == errdefs.PermissionDenied || errdefs.ClassOf(err) == errdefs.InvalidArgument
		if !refused && (err != nil || isAdminChange(method)) {
			r.t.Errorf("%s %s: %v", method, request, err)
		}
		for _, text := range hidden {
			echoed := strings.Contains(r.named(request), text)
			if strings.Contains(shown, text) || !echoed && strings.Contains(fmt.Sprint(err), text) {
				r.t.Errorf("%s %s shows %s: %s, %v", method, request, text, shown, err)
			}
		}
	}
}

func (r *rig) reflectedServices() string {
	stream, err := reflection.NewServerReflectionClient(r.conn).ServerReflectionInfo(r.ctx())
	r.must(err)
	list := &reflection.ServerReflectionRequest{MessageRequest: &reflection.ServerReflectionRequest_ListServices{}}
	r.must(errors.Join(stream.Send(list), stream.CloseSend()))
	response, err := stream.Recv()
	r.must(err)
	return response.String()
}

// startEnforcingPair starts a pair that enforces ACLs, with other names than a proxy has by default.
func startEnforcingPair(t *testing.T, ofConfigSync ...string) *cluster.Cluster {
	must := (&rig{t: t}).must
	dir, err := os.MkdirTemp(scratch, "walk") //nolint:usetesting // The folder scratch is in memory.
	must(err)
	l := cluster.NewLauncher(scratch, dir)
	t.Cleanup(func() { _ = l.Close() })
	l.Broker = "east"
	must(l.Secure(cluster.Security{Rights: authz.Enforce}))
	nodes := l.Group(2, "brokerClusterName=prod", "mappedFileSizeCommitLog=16MiB", "autoCreateTopicEnable=false",
		"ha.masterRole=SYNC_MASTER")
	nodes.AddSyncs(append(ofConfigSync, "brokerClusterName=prod")...)
	must(errors.Join(nodes.Heal(), nodes.Connect(t.Context(), 0)))
	_, err = nodes.Ready(t.Context())
	must(err)
	return nodes
}

// fillForWalk creates a topic, a consumer group with lag and a dead letter, and an account, all with the rig's name.
func (r *rig) fillForWalk() {
	name, ctx, nodes := r.name.GetName(), r.ctx(), r.broker
	_, err := nodes.Config.Groups().Create(ctx, &config.Group{Name: name}, nil)
	r.must(err)
	for _, topic := range []string{name, "%RETRY%" + name, "%DLQ%" + name} {
		r.must(nodes.AddTopic(ctx, topic, "NORMAL"))
		m := &client.Message{Topic: topic, Body: []byte(walkBody), Properties: map[string]string{"RETRY_TOPIC": name}}
		m.QueueId, m.Properties["UNIQ_KEY"] = new(int32(0)), walkID
		_, err = nodes.Client.Producer(client.ProducerOptions{}).Put(ctx, m)
		r.must(err)
		r.must(nodes.Await(ctx, "the message in its queue", func() bool {
			got, _ := nodes.Client.Reader().Get(ctx, &client.GetRequest{Topic: topic, MaxMessages: 1})
			return len(got.GetMessages()) == 1
		}))
	}
	_, err = nodes.Config.Offsets().CommitBatch(ctx, []*config.Offset{{Group: name, Topic: name}}, true)
	r.must(err)
	r.must(nodes.AddAccount(ctx, &config.Account{Name: name, Rules: r.rules("Pub Topic:$")}, "a secret"))
}

// walkState describes the tables, the accounts, the queues and the master, as the nodes themselves show them.
func (r *rig) walkState() string {
	ctx, nodes := r.ctx(), r.broker
	master, err := nodes.Config.Admin(nodes.SyncAddrs[0])
	r.must(err)
	tables, err := master.Export(ctx)
	r.must(err)
	accounts, err := nodes.Config.Rights().Export(ctx)
	r.must(err)
	queues, err := nodes.Client.Reader().Queues(ctx, "")
	r.must(err)
	status := nodes.Status(ctx, 0)
	state := fmt.Appendln(accounts, queues, diagnosis.LastEpoch(status), diagnosis.Writable(status))
	for _, table := range tables {
		state = append(state, table.Data...)
	}
	return string(state)
}
