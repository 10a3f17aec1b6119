package app

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

func TestListsShowOnlyWhatTheCallerMaySee(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	mine, hidden := r.name.GetName(), "hidden"+fmt.Sprint(serial.Add(1))
	r.must(r.broker.AddTopic(t.Context(), hidden, "NORMAL"))
	admin := r.may("Super").classic()
	for _, topic := range []string{mine, hidden} {
		admin.call(0, 310, with(admin.sendFields(), "b", topic), "x")
		admin.eventually(30, fields{"topic": topic}, "", func(a reply) bool { return a.Fields["offset"] == "1" })
		for _, group := range []string{mine, hidden} {
			admin.call(0, 200, nil, fmt.Sprintf(`{"groupName":%q}`, group))
			admin.call(0, 222, fields{"group": group, "topic": topic, "timestamp": "0", "isForce": "true"}, "")
		}
	}
	user, operator := r.may(sub, member).classic(), r.may(getCluster).classic()
	for _, code := range []int32{206, 21, 201, 208, 300} {
		all := string(operator.call(0, code, fields{"topic": map[bool]string{true: mine}[code == 300]}, "").body)
		seen := string(user.call(0, code, fields{"topic": map[bool]string{true: mine}[code == 300]}, "").body)
		if !strings.Contains(all, hidden) || strings.Contains(seen, hidden) || !strings.Contains(seen, `"`+mine+`"`) {
			t.Errorf("%d shows an operator %.300s, and a user %s", code, all, seen)
		}
	}
}

func TestARevocationEndsWhatWaits(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	user, ended := r.may(sub, member), make(chan received, 1)
	stream, _, err := greet(user.ctx(), user, user.consumerSettings())
	r.must(err)
	go func() {
		got, _ := user.receive(&request{LongPollingTimeout: durationpb.New(long)})
		ended <- got
	}()
	r.awaitMetric("proxy_receives", 1)
	user.revoke(sub)
	r.expect(v2.Code_FORBIDDEN)(<-ended, nil) // at its end the poll would say MESSAGE_NOT_FOUND
	user.update(&configsyncv1.UpdateAccount{Disabled: new(true)})
	r.expect(v2.Code_UNAUTHORIZED)(stream.Recv())
	if _, err := stream.Recv(); status.Code(err) != codes.Unauthenticated {
		t.Errorf("the stream ends with %v", err)
	}
}

func TestARevocationEndsPullsAndMemberships(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	stays, leaves := r.may(sub, member).classic().join("TAG", "*"), r.may(sub, member).classic().join("TAG", "*")
	r.may(sub).classic().join("TAG", "*") // is answered, and does not become a member
	stays.awaitMembers(stays.id, leaves.id)
	held := leaves.begin(11, pullFields(0, long), "")
	leaves.call(19, 11, pullFields(0, 50*time.Millisecond), "")
	leaves.revoke(member)
	leaves.says(leaves.is(16, held()), "--action Sub --resource Group:"+r.name.GetName())
	stays.awaitMembers(stays.id)
}

func TestSettingsFollowAGrant(t *testing.T) {
	t.Parallel()
	user := newSecuredRig(t, "NORMAL").may(sub)
	stream, first, err := greet(user.ctx(), user, user.consumerSettings())
	user.must(err)
	if _, err := user.broker.Config.Groups().Get(t.Context(), user.name.GetName()); errdefs.ClassOf(err) != errdefs.NotFound {
		t.Errorf("the group of a denied consumer: %v", err)
	}
	user.grant(member)
	next, err := stream.Recv()
	for next.GetSettings().GetSubscription().GetFifo() { // each change of another test's account repeats the first ones
		next, err = stream.Recv()
	}
	if err != nil || !first.GetSubscription().GetFifo() || next.GetSettings().GetSubscription().GetFifo() {
		t.Errorf("first %v, then %v, %v", first, next, err)
	}
}

func TestHandlesAndTransactionIDsGiveNoRight(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "MIXED")
	own := r.on(r.name.GetName() + "-own")
	r.must(r.broker.AddTopic(t.Context(), own.name.GetName(), "MIXED"))
	owner, other := r.may("Pub,Sub Topic:$", member), own.may("Pub,Sub Topic:$", member)
	owner.send(r.message("x", nil))
	handle := handleOf(owner.take(1, &request{})[0])
	r.expect(v2.Code_INVALID_RECEIPT_HANDLE)(other.ack(handle))
	r.expect(v2.Code_INVALID_RECEIPT_HANDLE)(other.deadLetter(handle))

	// The producer group of this half message is named like the other account's topic.
	c, producers := owner.classic(), own.name.GetName()
	c.call(0, 310, with(c.sendFields("UNIQ_KEY=A", "TRAN_MSG=true", "CHECK_IMMUNITY_TIME_IN_SECONDS=0"), "a", producers), "half")
	r.must(c.nc.Close())
	checked := own.may(pub, "Pub Topic:"+r.name.GetName())
	stream, _, err := greet(checked.ctx(), checked, checked.producerSettings())
	r.must(err)
	checked.send(own.message("joins the group", &props{MessageType: v2.MessageType_TRANSACTION}))
	for {
		command, err := stream.Recv()
		r.must(err)
		if check := command.GetRecoverOrphanedTransactionCommand(); string(check.GetMessage().GetBody()) == "half" {
			r.expect(v2.Code_INVALID_TRANSACTION_ID)(other.commit(check.GetTransactionId()))
			return
		}
	}
}

// Each of the others claims the sender's client id or its producer group, and connects later than the sender.
func TestChecksGoOnlyToWhoMayPublish(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "TRANSACTION")
	sender, asked := r.may(pub), make(chan string, 1000)
	for i, who := range []*rig{sender, r.may(sub), r.may(pub)} {
		stream, _, err := greet(who.ctx(), who, who.producerSettings())
		r.must(err)
		go func() {
			for command, err := stream.Recv(); err == nil; command, err = stream.Recv() {
				if command.GetSettings() == nil {
					asked <- fmt.Sprint("producer ", i)
				}
			}
		}()
	}
	sender.send(r.message("open", &props{
		MessageType: v2.MessageType_TRANSACTION, OrphanedTransactionRecoveryDuration: durationpb.New(time.Second),
	}))

	gone, heir, outsider := sender.classic(), sender.classic(), r.may(sub).classic()
	for _, c := range []*classicClient{heir, outsider} {
		c.call(0, 34, nil, fmt.Sprintf(`{"clientID":%q,"producerDataSet":[{"groupName":%q}]}`, c.id, "p"+r.name.GetName()))
	}
	for _, id := range []string{"A", "B"} { // they begin at different producers of the group
		half := gone.sendFields("UNIQ_KEY="+id, "TRAN_MSG=true", "CHECK_IMMUNITY_TIME_IN_SECONDS=1")
		gone.call(0, 310, with(half, "a", "p"+r.name.GetName()), "half")
	}
	r.must(gone.nc.Close())
	for _, id := range []string{"A", "B"} {
		heir.await(func(a reply) bool { return !a.Response() && a.Fields["msgId"] == id })
	}
	outsider.call(0, 106, nil, "")
	if len(outsider.unread) > 0 {
		t.Errorf("an account without Pub got %v", outsider.unread[0].Command)
	}
	if who := <-asked; who != "producer 0" {
		t.Errorf("%s was asked in place of the sender", who)
	}
}

func TestRepliesAndQuestionsReachOnlyTheirAccount(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	asker, replier := r.may(pub).classic(), r.may(sub, member, "Pub Topic:DefaultCluster_REPLY_TOPIC").classic().join("TAG", "*")
	asker.put("question", "REPLY_TO_CLIENT="+asker.id)
	to := property(replier.records(replier.begin(11, pullFields(0, long), "")())[0], "REPLY_TO_CLIENT")
	outsider := r.may()
	for _, id := range []string{asker.id, to, replier.id} {
		outsider.classic().call(0, 34, nil, fmt.Sprintf(`{"clientID":%q}`, id))
	}
	answers := func(c *classicClient, code int32) {
		_, err := c.nc.Write(frame.Append(nil, &frame.Command{Flag: frame.FlagResponse, Opaque: c.pushed(code).Opaque}, 0))
		r.must(err)
	}
	replied := replier.begin(325, replier.sendFields("REPLY_TO_CLIENT="+to), "answer")
	answers(asker, 326)
	replier.is(0, replied())
	tool := r.may(getGroup, getTopic).classic()
	status := tool.begin(307, fields{"clientId": replier.id}, "")
	answers(replier, 307)
	tool.is(0, status())
}

func TestSubOnAGroupCoversItsRetriesButNotReadingDeadLetters(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	name, c := r.name.GetName(), r.may(sub, member).classic().join("TAG", "*")
	sent := r.may(pub).classic().put("x")
	c.call(0, 105, fields{"topic": "%RETRY%" + name}, "")
	c.call(0, 310, with(c.sendFields(), "b", "%RETRY%"+name), "in place of a send back")
	retried := c.records(c.begin(11, with(pullFields(0, long), "topic", "%RETRY%"+name), "")())[0]
	c.sendBack(fields{"offset": fmt.Sprint(retried.PhysicalOffset), "delayLevel": "-1"})
	dead := with(pullFields(0, long), "topic", "%DLQ%"+name)
	c.call(16, 11, dead, "")
	c.grant("Sub Topic:%DLQ%$")
	c.call(0, 11, dead, "")

	// This could be read as the retries of the caller's group in the caller's topic, but is those of another group.
	c.call(16, 310, with(c.sendFields(), "b", "%RETRY%"+name+"_"+name), "x")
	c.call(16, 11, with(pullFields(0, long), "topic", "%RETRY%"+name+"_"+name), "")
	foreign := r.message("x", nil)
	foreign.Topic = &v2.Resource{Name: "%RETRY%" + name + "_" + name}
	r.expect(v2.Code_FORBIDDEN)(c.trySend(foreign))
	tool := r.may(getTopic).classic()
	tool.call(0, 11, with(pullFields(0, long), "consumerGroup", "TOOLS_CONSUMER"), "")
	tool.call(16, 36, fields{"group": "TOOLS_CONSUMER", "offset": offsetOf(sent), "delayLevel": "1"}, "")
}

func TestOnlyWhoMayCreateATopicDoes(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "", func(c *Config) { c.AutoCreateTopicEnable = true })
	user := r.may("Pub,Update Topic:$*")
	c, second := user.classic(), r.name.GetName()+"-classic"
	r.expect(v2.Code_FORBIDDEN)(user.queryRoute())
	r.expect(v2.Code_FORBIDDEN)(user.trySend(r.message("x", nil)))
	c.says(c.call(16, 310, with(c.sendFields(), "b", second), "x"), "--action Create")
	c.call(16, 17, fields{"readQueueNums": "1", "writeQueueNums": "1", "perm": "6", "topicFilterType": "SINGLE_TAG"}, "")
	user.grant("Pub,Create Topic:$*")
	user.send(r.message("x", nil))
	c.call(0, 310, with(c.sendFields(), "b", second), "x")
}

func TestAProducerReachesNoOtherTopicAndChangesNone(t *testing.T) {
	t.Parallel()
	c := newSecuredRig(t, "NORMAL").may("Pub,Create Topic:$").classic()
	c.says(c.call(16, 310, c.sendFields("INNER_MULTI_DISPATCH=%LMQ%other"), "x"), "Topic:%LMQ%other")
	closed := fields{"readQueueNums": "1", "writeQueueNums": "1", "perm": "0", "topicFilterType": "SINGLE_TAG"}
	c.says(c.call(16, 17, closed, ""), "--action Update")
}

func TestAClassicProducerIsLedToTheDenial(t *testing.T) {
	t.Parallel()
	c, fallback := newSecuredRig(t, "NORMAL").may().classic(), fields{"topic": "TBW102"}
	c.call(17, 105, fallback, "")
	c.says(c.call(16, 105, nil, ""), "a producer needs Pub on the topic, and a consumer needs Sub", "--action List")
	c.call(0, 105, fallback, "")
}

func TestAuditLogsAndServes(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL", func(c *Config) { c.Rights.Mode = authz.Audit })
	user := r.may()
	for _, who := range []*rig{r, r.by(login{key: user.account.key, secret: "wrong"}), user} {
		who.send(r.message("x", nil))
		who.take(1, &request{})
		who.classic().call(0, 105, nil, "")
		who.classic().call(16, 3005, nil, "")
		who.classic().call(16, 215, nil, "") // as without rights, for lack of classic.allowAdmin
	}
	r.must(r.broker.Await(t.Context(), "the lines of the audit log", func() bool {
		log := r.log.String()
		return strings.Contains(log, "would be denied") && strings.Contains(log, "NO_CREDENTIALS") &&
			strings.Contains(log, "BAD_CREDENTIALS") && strings.Contains(log, "Group:"+r.name.GetName())
	}))
}

func TestOnlyATrustedBalancerNamesTheSource(t *testing.T) {
	t.Parallel()
	for want, trusted := range map[int32][]string{16: nil, 0: {"127.0.0.0/8"}} {
		user := newSecuredRig(t, "NORMAL", func(c *Config) { c.TrustedBalancers = trusted }).may()
		rule := &config.Rule{Resource: "*", Actions: []string{"Pub"}, SourceIps: []string{"10.0.0.1"}}
		user.change(&config.RightsChange{
			Change: &configsyncv1.RightsChange_PutRules{PutRules: &configsyncv1.Rules{Rules: []*config.Rule{rule}}},
		})
		nc, err := net.Dial("tcp", user.cfg.Listen)
		user.must(err)
		_, err = io.WriteString(nc, "PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n")
		user.must(err)
		user.classicOver(nc).call(want, 105, nil, "")
		user.classic().call(16, 105, nil, "")
	}
}

func TestQuotasOfBothProtocols(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	user, other, body := r.may("Pub,Sub Topic:$", member), r.may("Pub,Sub Topic:$", member), strings.Repeat("x", 1000)
	c := user.classic()
	user.update(&configsyncv1.UpdateAccount{SendBytes: new(int64(1)), ReceiveBytes: new(int64(1))})
	c.put(body) // overdraws by a minute
	c.says(c.call(2, 310, c.sendFields(), body), "quota")
	r.expect(v2.Code_TOO_MANY_REQUESTS)(user.trySend(r.message(body, nil)))
	handle := handleOf(user.take(1, &request{})[0])
	other.classic().put(body)
	user.expectNothing()
	c.call(19, 11, with(pullFields(0, 50*time.Millisecond), "consumerGroup", "TOOLS_CONSUMER"), "")
	r.expect(v2.Code_OK)(user.ack(handle))
	other.take(1, &request{})

	held := c.begin(11, with(pullFields(0, long), "consumerGroup", "TOOLS_CONSUMER"), "")
	user.update(&configsyncv1.UpdateAccount{ReceiveBytes: new(int64(2))}) // a new limit begins without a debt
	if got := c.records(held()); len(got) != 1 {
		t.Errorf("a pull has %d messages with a quota of 2 bytes", len(got))
	}
	c.call(19, 11, with(pullFields(1, 50*time.Millisecond), "consumerGroup", "TOOLS_CONSUMER"), "")
}

func TestPropertiesCountInTheQuota(t *testing.T) {
	t.Parallel()
	r, large := newSecuredRig(t, "NORMAL"), strings.Repeat("x", 10_000)
	for _, overdraw := range []func(*rig){
		func(user *rig) { user.classic().put("x", "large="+large) },
		func(user *rig) {
			m := r.message("x", nil)
			m.UserProperties = map[string]string{"large": large}
			user.send(m)
		},
	} {
		user := r.may("Pub Topic:$")
		user.update(&configsyncv1.UpdateAccount{SendBytes: new(int64(100))})
		overdraw(user)
		r.expect(v2.Code_TOO_MANY_REQUESTS)(user.trySend(r.message("x", nil)))
	}
}

func TestUsersAndACLsOfMqadmin(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	c, name := r.may("Super").classic(), r.name.GetName()+"-user"
	user := fields{"username": name, "subject": "User:" + name, "filter": name, "subjectFilter": name}
	is := func(code int32, want string) {
		t.Helper()
		if got := string(c.call(0, code, user, "").body); got != strings.ReplaceAll(want, "$", name) {
			t.Errorf("%d: %s, want %s", code, got, want)
		}
	}
	const entry = `{"resource":"Topic:t*","actions":["Pub"],"sourceIps":["127.0.0.1","10.0.0.0/8"],"decision":"Allow"}`
	const acl = `{"subject":"User:$","policies":[{"policyType":"Default","entries":[` + entry + `]}]}`
	is(3004, "")
	is(3005, "[]")
	c.says(c.call(16, 3002, user, `{"userStatus":"disable"}`), "The user is not exist")
	c.says(c.call(16, 3006, user, acl), "The user is not exist")
	c.says(c.call(1, 3001, user, `{}`), "password")
	c.says(c.call(1, 3001, user, `{"password":"p","userType":"boss"}`), "userType")
	c.says(c.call(1, 3001, fields{"username": "anonymous"}, `{"password":"p"}`), "without credentials")
	for range 2 { // as with -c and two broker groups
		c.call(0, 3001, user, `{"password":"hush-hush"}`)
	}
	c.says(c.call(16, 3001, user, `{"password":"another"}`), "The user is existed")
	is(3005, `[{"username":"$","userType":"Normal","userStatus":"enable"}]`)
	c.says(c.call(1, 3006, user, strings.Replace(acl, `"Allow"`, `""`, 1)), "decision")
	c.says(c.call(1, 3006, user, strings.Replace(acl, `"Pub"`, `"Fly"`, 1)), "Fly")
	c.call(0, 3006, user, acl)
	is(3009, acl)
	is(3010, "["+acl+"]")
	app := r.by(login{key: name, secret: "hush-hush"}).classic()
	app.put("x")
	c.call(0, 3002, user, `{"userStatus":"disable"}`)
	app.call(16, 310, app.sendFields(), "x")
	c.call(0, 3008, user, "")
	is(3009, "")
	for range 2 {
		c.call(0, 3003, user, "")
	}
	if strings.Contains(r.log.String(), "hush-hush") {
		t.Error("the log has the password")
	}
	newRig(t, "").classic().call(3, 3005, nil, "") // rights are off
}

func TestRightsNeedTLSBeyondLoopback(t *testing.T) {
	t.Parallel()
	group, err := secured()
	for field, change := range map[string]func(*Config){
		"trustedBalancers":              func(c *Config) { c.TrustedBalancers = []string{"lb"} },
		"rights.allowPlainText listen":  func(c *Config) { c.Listen = ":8081" },
		"rights.allowPlainText classic": func(c *Config) { c.Classic.Listen = []string{"broker-a/:9876"} },
		"rights.allowPlainText outside": func(c *Config) { c.ExternalListen = ":18081" },
		"rights.allowPlainText nodes":   func(c *Config) { c.Storages = []string{"storage:10911"} },
	} {
		c := defaultConfig()
		c.Rights.Mode, c.Rights.KeyFile = authz.Enforce, group.KeyFile()
		change(c)
		if e := errdefs.As(errors.Join(err, c.Validate())); e == nil || e.Field != strings.Fields(field)[0] {
			t.Errorf("%s: %v", field, e)
		}
	}
}
