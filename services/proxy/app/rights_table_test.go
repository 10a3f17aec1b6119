package app

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
	"github.com/tandemlog/tandem/services/proxy/internal/classic"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/mqadmin"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
)

// result is the code and the text of an answer.
type result struct {
	code int32
	text string
}

// row is a request with the least that it needs. Its needs are written here a second time, on purpose.
type row struct {
	needs []string
	ask   func(*rig) result
	// served is its code with the right, and denied without it.
	served, denied, unknown int32
	// hidesName: the denial must not name the topic, which the server has looked up.
	hidesName bool
}

// Grants of the table.
const (
	pub, sub, member   = "Pub Topic:$", "Sub Topic:$", "Sub Group:$"
	getTopic, getGroup = "Get Topic:$", "Get Group:$"
	getCluster         = "Get Cluster:*"
)

// TestEveryRequestNeedsItsRight tries each classic request and each gRPC method with each kind of caller, on real
// services in both forms. With -v it prints the table.
func TestEveryRequestNeedsItsRight(t *testing.T) {
	t.Parallel()
	for form, start := range map[string]func(*testing.T) *rig{
		"services": func(t *testing.T) *rig { return newSecuredRig(t, "MIXED") }, "broker": brokerRig,
	} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			var page strings.Builder
			tb := &table{rig: start(t), accounts: map[string]*rig{}, out: tabwriter.NewWriter(&page, 0, 0, 2, ' ', 0)}
			fmt.Fprintln(tb.out, "request\tno credentials\twrong secret\twithout the right\twith it\tnode\tneeds")
			calls := grpcRows(tb.node())
			d := v2.File_apache_rocketmq_v2_service_proto.Services().ByName("MessagingService").Methods()
			for i := range d.Len() {
				name := string(d.Get(i).Name())
				tb.try(name, calls[name], true)
			}
			rows := classicRows(tb.may("Super").classic())
			tools := new(mqadmin.Handlers).RequestTypes()
			unknown := []requests.Type{{Code: 9999, Name: "(unknown)", Right: requests.AnyAccount}}
			for _, k := range slices.Concat(classic.ProducerRequestTypes(), classic.ConsumerRequestTypes(),
				tools, unknown) {
				if !k.IsSupported() {
					rows[k.Code] = classicRow(k.Code, 3, nil, "")
				}
				tb.try(fmt.Sprint(k.Code, " ", k.Name), rows[k.Code], false)
			}
			tb.out.Flush()
			t.Logf("codes of the answers:\n%s", &page)
		})
	}
}

// brokerRig is newSecuredRig for the proxy inside a broker.
func brokerRig(t *testing.T) *rig {
	group, err := startSecured(programtest.BinDir(t, "broker"), t.TempDir(), cluster.Broker)
	if group != nil {
		t.Cleanup(func() { _ = group.Close() })
	}
	r := &rig{t: t, name: &v2.Resource{Name: "orders"}, broker: group, cfg: defaultConfig()}
	r.must(err)
	r.cfg.Listen = group.Nodes[0].ProxyAddr
	r.conn = servicetest.Dial(t, r.cfg.Listen)
	r.MessagingServiceClient = v2.NewMessagingServiceClient(r.conn)
	r.must(group.AddTopic(t.Context(), r.name.GetName(), "MIXED"))
	return r
}

type table struct {
	*rig
	accounts map[string]*rig // by their grants
	out      *tabwriter.Writer
}

func (tb *table) having(grants ...string) *rig {
	key := fmt.Sprint(grants)
	if tb.accounts[key] == nil {
		tb.accounts[key] = tb.may(grants...)
	}
	return tb.accounts[key]
}

// lacking returns an account that has all but one of the needs, and everything on other names.
func (tb *table) lacking(needs []string, i int) *rig {
	if needs[i] == "Super" {
		return tb.having("All *")
	}
	return tb.having(append(slices.Delete(slices.Clone(needs), i, i+1), "All Topic:other*", "All Group:other*")...)
}

func (tb *table) try(name string, row *row, takesTokens bool) {
	if row == nil {
		tb.t.Errorf("%s has no row in this test", name)
		return
	}
	expect := func(who string, r *rig, code int32, words ...string) result {
		got := row.ask(r)
		if got.code != code || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(got.text, w) }) {
			tb.t.Errorf("%s, %s: %v; want %d with %q", name, who, got, code, words)
		}
		return got
	}
	entitled, without := tb.having(row.needs...), "-"
	none := expect("no credentials", tb.rig, row.unknown, "no credentials")
	wrong := expect("a wrong secret", tb.by(login{key: entitled.account.key, secret: "x"}), row.unknown, "secret is wrong")
	expect("an unknown account", tb.by(login{key: "unknown", secret: "x"}), row.unknown, wrong.text)
	for i, need := range row.needs {
		r, who := tb.lacking(row.needs, i), "without "+need
		got := expect(who, r, row.denied, "account="+r.account.key, "action=", "resource=", "tandemctl")
		without = fmt.Sprint(got.code)
		if row.hidesName && strings.Contains(need, "Topic:") {
			if strings.Contains(got.text, "Topic:") {
				tb.t.Errorf("%s, %s: the denial names the topic: %s", name, who, got.text)
			}
		} else if i == 0 { // the answer is the same for a name that does not exist
			expect(who+", for an absent name", r.on("absent"), got.code, strings.ReplaceAll(got.text, ":"+tb.name.GetName(), ":absent"))
		}
	}
	served, node := expect("with the right", entitled, row.served), result{}
	if takesTokens {
		node = expect("a node", tb.node(), row.served)
	} else { // nodes do not speak the classic protocol to a proxy
		node = expect("a node", tb.node(), row.unknown, "secret is wrong")
	}
	needs := strings.Join(row.needs, ", ")
	fmt.Fprintf(tb.out, "%s\t%d\t%d\t%s\t%d\t%d\t%s\n", name, none.code, wrong.code, without, served.code, node.code, needs)
}

func grpcRows(setup *rig) map[string]*row {
	later := func() *v2.Message {
		return setup.message("timed", &props{DeliveryTimestamp: timestamppb.New(time.Now().Add(time.Hour))})
	}
	setup.send(setup.message("first", nil))
	handle, recalls := handleOf(setup.take(1, &request{})[0]), map[bool]string{}
	half := setup.send(setup.message("half", &props{MessageType: v2.MessageType_TRANSACTION})).GetTransactionId()
	recalls[false], recalls[true] = setup.send(later()).GetRecallHandle(), setup.send(later()).GetRecallHandle()
	rows := map[string]*row{}
	add := func(method string, served v2.Code, call func(*rig) (answer, error), needs ...string) {
		rows[method] = &row{needs: needs, served: int32(served), denied: 40300, unknown: 40100, ask: func(r *rig) result {
			a, err := call(r)
			r.must(err)
			return result{int32(a.GetStatus().GetCode()), a.GetStatus().GetMessage()}
		}}
	}
	const ok = v2.Code_OK
	add("QueryRoute", ok, func(r *rig) (answer, error) { return r.queryRoute() }, pub)
	add("SendMessage", ok, func(r *rig) (answer, error) { return r.trySend(r.message("x", nil)) }, pub)
	add("ReceiveMessage", ok, func(r *rig) (answer, error) {
		setup.send(setup.message("x", nil))
		return r.receive(&request{BatchSize: 1, LongPollingTimeout: durationpb.New(long)})
	}, member, sub)
	add("QueryAssignment", ok, func(r *rig) (answer, error) {
		return r.QueryAssignment(r.ctx(), &v2.QueryAssignmentRequest{Topic: r.name, Group: r.name, Endpoints: endpoints})
	}, member, sub)
	add("AckMessage", ok, func(r *rig) (answer, error) { return r.ack(handle) }, member, sub)
	add("ChangeInvisibleDuration", ok, func(r *rig) (answer, error) { return r.postpone(handle, time.Hour) }, member, sub)
	add("ForwardMessageToDeadLetterQueue", ok, func(r *rig) (answer, error) { return r.deadLetter(handle) }, member, sub)
	add("EndTransaction", ok, func(r *rig) (answer, error) { return r.commit(half) }, pub)
	add("RecallMessage", ok, func(r *rig) (answer, error) {
		return r.RecallMessage(r.ctx(), &v2.RecallMessageRequest{Topic: r.name, RecallHandle: recalls[r.account.token != ""]})
	}, pub)
	add("Heartbeat", ok, func(r *rig) (answer, error) { return r.Heartbeat(r.ctx(), &v2.HeartbeatRequest{Group: r.name}) }, member)
	add("NotifyClientTermination", ok, func(r *rig) (answer, error) {
		return r.NotifyClientTermination(r.ctx(), &v2.NotifyClientTerminationRequest{Group: r.name})
	}, member)
	add("SyncLiteSubscription", v2.Code_ILLEGAL_CONSUMER_GROUP, func(r *rig) (answer, error) {
		return r.syncLite(r.ctx(), partialAdd, "a") // the group is not a lite group
	}, member, sub)
	add("Telemetry", ok, func(r *rig) (answer, error) {
		stream, err := r.Telemetry(r.ctx())
		r.must(err)
		_ = stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: r.producerSettings()}})
		return stream.Recv()
	})
	rows["AckMessage"].denied, rows["ChangeInvisibleDuration"].denied = 40013, 40013
	return rows
}

func (r *rig) commit(id string) (answer, error) {
	return r.EndTransaction(r.ctx(),
		&v2.EndTransactionRequest{Topic: r.name, TransactionId: id, Resolution: v2.TransactionResolution_COMMIT})
}

// classicRow has $ in its fields and its body replaced by the rig's name.
func classicRow(code, served int32, f fields, body string, needs ...string) *row {
	return &row{needs: needs, served: served, denied: 16, unknown: 16, ask: func(r *rig) result {
		c, own := r.classic(), fields{}
		defer c.nc.Close()
		for name, value := range f {
			own[name] = strings.ReplaceAll(value, "$", r.name.GetName())
		}
		a := c.eventually(code, own, strings.ReplaceAll(body, "$", r.name.GetName()), func(a reply) bool {
			return a.Code != 1 || served == 1 || code != 38 && code != 41 // a coordinator that has just begun knows neither
		})
		return result{a.Code, a.Remark}
	}}
}

func classicRows(setup *classicClient) map[int32]*row {
	name := setup.name.GetName()
	setup.must(setup.broker.AddTopic(setup.t.Context(), name+"-gone", "NORMAL"))
	_, err := setup.broker.Config.Groups().Create(setup.t.Context(), &config.Group{Name: name + "-gone"}, nil)
	setup.must(err)
	setup.on(name+"-classic").classic().join("TAG", "*")
	stored := setup.put("x", "KEYS=k")
	// Checks that setup does not answer would have the transaction given up before its row.
	half := setup.put("half", "UNIQ_KEY=A", "TRAN_MSG=true", "CHECK_IMMUNITY_TIME_IN_SECONDS=3600")
	timed := setup.put("timed", "TIMER_DELAY_SEC=3600")
	rows := map[int32]*row{}
	add := func(served int32, f fields, body string, needs []string, codes ...int32) {
		for _, code := range codes {
			rows[code] = classicRow(code, served, f, body, needs...)
		}
	}
	type needs = []string
	const group, inGroup = "$-classic", member + "-classic" // the rig's own group has gRPC members
	short := with(setup.sendFields(), "b", "$")
	longNames := fields{"producerGroup": "p", "topic": "$", "sysFlag": "0", "flag": "0"}
	batch := append(binary.BigEndian.AppendUint32(nil, 23), append(make([]byte, 15), 1, 'x', 0, 0)...)
	replier := needs{"Pub Topic:DefaultCluster_REPLY_TOPIC"}
	add(0, nil, "", needs{pub}, 105)
	add(0, fields{"clientID": "c"}, `{"clientID":"c"}`, nil, 34, 35, 46, 106, 304, 305, 206, 21, 201)
	add(0, longNames, "x", needs{pub}, 10)
	add(0, short, "x", needs{pub}, 310)
	add(0, short, string(batch), needs{pub}, 320)
	add(0, fields{"producerGroup": "producers", "commitOrRollback": "8", "msgId": "A", "commitLogOffset": offsetOf(half)},
		"", needs{pub}, 37)
	add(0, fields{"recallHandle": timed.Fields["recallHandle"]}, "", needs{pub}, 370)
	add(1, longNames, "x", replier, 324) // these have no recipient
	add(1, short, "x", replier, 325)
	add(0, with(pullFields(0, long), "consumerGroup", group), "", needs{inGroup, sub}, 11, 361)
	add(0, fields{"consumerGroup": group, "commitOffset": "0"}, "", needs{inGroup, sub}, 14, 15)
	add(0, fields{"timestamp": "0", "key": "k", "maxNum": "1"}, "", needs{sub}, 29, 30, 31, 32, 12)
	add(0, fields{"group": group, "offset": offsetOf(stored), "delayLevel": "1"}, "", needs{inGroup, sub}, 36)
	add(0, fields{"consumerGroup": group}, "", needs{inGroup}, 38)
	add(0, nil, `{"clientId":"c","consumerGroup":"$-classic","mqSet":[{"brokerName":"broker-a","topic":"$"}]}`,
		needs{inGroup, sub}, 41, 42)
	add(0, nil, `{"clientId":"c","consumerGroup":"$","topic":"$","messageModel":"BROADCASTING","strategyName":"AVG"}`,
		needs{member, sub}, 400)
	add(0, fields{"offset": offsetOf(stored)}, "", needs{getTopic}, 33)
	add(0, fields{"statsName": "BROKER_PUT_NUMS", "statsKey": "c", "producerGroup": "producers"}, "", needs{getCluster},
		28, 26, 907, 315, 328, 317, 319)
	add(1, nil, "", needs{getCluster}, 204) // no such producer group
	add(0, nil, "", needs{getTopic}, 351, 202, 300)
	add(0, fields{"consumerGroup": group}, "", needs{getGroup + "-classic"}, 208, 203)
	add(0, fields{"group": group}, "", needs{getGroup + "-classic"}, 343)
	add(0, fields{"group": group}, "", needs{getGroup + "-classic", getTopic}, 345, 303)
	add(0, fields{"cluster": "c", "namespace": "ORDER_TOPIC_CONFIG"}, "", nil, 224, 219)
	lite := fields{"parentTopic": "$", "liteTopic": "a", "group": "$-none", "clientId": "c"}
	add(0, nil, "", needs{getCluster}, 200074)
	add(29, lite, "", needs{getTopic}, 200075, 200076) // the topic has another type
	add(26, lite, "", needs{getGroup + "-none", getTopic}, 200077)
	add(26, lite, "", needs{getGroup + "-none"}, 200078)
	add(1, nil, "", needs{getGroup}, 307) // these two name no member
	add(1, fields{"msgId": stored.Fields["msgId"]}, "", needs{"Update Group:$", getTopic}, 309)
	add(1, fields{"msgId": stored.Fields["msgId"]}, "", needs{"Update Topic:$"}, 323) // it is no transaction
	add(0, fields{"topic": "$-new", "readQueueNums": "1", "writeQueueNums": "1", "perm": "6", "topicFilterType": "SINGLE_TAG"},
		"", needs{"Create Topic:$-new"}, 17)
	order := fields{"namespace": "ORDER_TOPIC_CONFIG", "key": "$", "value": "broker-c:1"}
	add(1, order, "", needs{getTopic}, 100) // these are not its queues
	add(22, order, "", needs{getTopic}, 101)
	add(0, order, "", needs{getTopic}, 102)
	add(1, fields{"brokerName": "broker-c"}, "", needs{strings.Replace(getCluster, "Get", "Update", 1)}, 205, 327, 25)
	add(0, fields{"topic": "$-gone"}, "", needs{"Delete Topic:$-gone"}, 215, 216)
	add(0, nil, `{"groupName":"$-new"}`, needs{"Create Group:$-new"}, 200)
	add(0, fields{"groupName": "$-gone"}, "", needs{"Delete Group:$-gone"}, 207)
	add(0, nil, "", needs{"Update Group:$"}, 353)
	add(0, fields{"timestamp": "0"}, "", needs{"Update Group:$", sub}, 222)
	user := `{"password":"p","policies":[{"entries":[{"resource":"Topic:x","actions":["Pub"],"decision":"Allow"}]}]}`
	add(0, fields{"username": "$-user"}, user, needs{"Super"}, 3001, 3002, 3003, 3004, 3005)
	add(0, fields{"subject": "User:" + setup.may().account.key}, user, needs{"Super"}, 3006, 3007, 3008, 3009, 3010)
	for _, code := range []int32{33, 36, 37, 309, 323} {
		rows[code].hidesName = true
	}
	return rows
}
