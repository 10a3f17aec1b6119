package interop

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	configclient "github.com/tandemlog/tandem/pkg/client/config"
)

// started is the story of scenario tables: a RocketMQ broker starts on tables that Tandem wrote, and Tandem on what that left.
type started struct {
	*jury
	store  string
	tandem *node
	config *configNode
	had    *answers // what Tandem said of its tables
	wrote  tables   // the entries of its files
	left   int      // unknown fields in the files of a running broker
}

const (
	startedPuts   = 40 // messages of each queue that has some
	startedQueues = 4
	madeTopic     = "Made"
	madeGroup     = "made-group"
	importedTopic = "Imported"
	importedGroup = "imported-group"
	droppedTopic  = "Dropped"
	orderlyGroup  = "orderly"
	// importedQueues is what Tandem makes of the imported topic's 2 write queues.
	importedQueues = 3
)

func startedOn(ctx context.Context, s *stage, version string) string {
	j := s.jury(ctx, s.q)
	p := &started{jury: j, store: filepath.Join(s.dir, "store")}
	steps(ctx, p.origin, p.open, p.take, p.fill, p.commit, p.again, p.serve)
	return p.back(ctx)
}

// origin lets a RocketMQ master write the folder first: a log whose delayed messages are not due for an hour, and its own files.
func (p *started) origin(ctx context.Context) {
	master := p.master(ctx, "origin", p.store)
	for _, command := range []string{
		fmt.Sprintf("topic %s Plain %d", master.addr, startedQueues), fmt.Sprintf("send %d", startedQueues*startedPuts), "late 7 17", "late 4 18",
		"receive 60 Plain",
	} {
		p.client.ask(ctx, "%s", command)
	}
	p.say("a RocketMQ %s master wrote a log and its own files", p.q.Version)
	stop(ctx, master)
}

// open starts Tandem's storage and config sync service on the folder.
func (p *started) open(ctx context.Context) {
	p.tandem = p.writable(ctx, p.store, "brokerRole=ASYNC_MASTER", "brokerClusterName=tandem")
	p.config = p.configsync(p.tandem, "brokerClusterName=tandem")
	p.config.leads(ctx)
}

// shut stops both.
func (p *started) shut(ctx context.Context) { stop(ctx, p.config, p.tandem) }

// strange are the fields that no version knows: one beside the entries of each file, one in configs.
const (
	strangeBeside = `"besideTheTable":{"a":[1,"two",null,true],"b":{"деep":12345678901234567890}},`
	strangeField  = `"unknownKey":{"deep":[1,2.50,null,{"of":"it"}]},`
)

// imports are entries that are added to RocketMQ's own files, and those are imported.
var imports = []struct {
	kind                  configclient.Kind
	file, entry, old, new string
}{
	{
		configsyncv1.Kind_KIND_TOPICS, "topics.json",
		`"Imported":{` + strangeField + `"order":false,"perm":6,"readQueueNums":3,"topicFilterType":"SINGLE_TAG","topicName":"Imported",` +
			`"topicSysFlag":0,"writeQueueNums":2},"Dropped":{"perm":6,"readQueueNums":1,"topicName":"Dropped","writeQueueNums":1},`,
		`"topicName":"Plain"`, strangeField + `"topicName":"Plain"`,
	},
	{configsyncv1.Kind_KIND_CONSUMER_OFFSETS, "consumerOffset.json", `"Plain@imported-group":{0:11,2:13},`, "", ""},
	{configsyncv1.Kind_KIND_DELAY_OFFSETS, "delayOffset.json", "", "", ""},
	{
		configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS, "subscriptionGroup.json",
		`"imported-group":{` + strangeField + `"brokerId":0,"consumeBroadcastEnable":false,"consumeEnable":true,"consumeFromMinEnable":true,` +
			`"groupName":"imported-group","notifyConsumerIdsChangedEnable":true,"retryMaxTimes":3,"retryQueueNums":2,"whichBrokerWhenConsumeSlowly":1},`,
		`"groupName":"interop-consumer"`, strangeField + `"groupName":"interop-consumer"`,
	},
}

// take imports RocketMQ's own files with more entries and with unknown fields.
func (p *started) take(ctx context.Context) {
	var files []*configclient.File
	for _, im := range imports {
		text := must.Get(os.ReadFile(filepath.Join(p.store, "config", im.file)))
		head := `"` + tableFields[im.file] + `":{`
		doc := strings.Replace(string(text), head, strangeBeside+head+im.entry, 1)
		if im.old != "" {
			doc = strings.Replace(doc, im.old, im.new, 1)
		}
		due := len(text) + len(strangeBeside) + len(im.entry) + len(im.new) - len(im.old)
		must.Hold(len(doc) == due, "%s of RocketMQ %s has not what is due: %s", im.file, p.q.Version, text)
		files = append(files, &configclient.File{Kind: im.kind, Name: im.file, Data: []byte(doc)})
	}
	admin := must.Get(p.config.Admin(p.tandem.at.SyncAddr))
	must.Get(admin.Import(ctx, files, true, false))
}

// fill makes, changes and deletes topics and groups, and puts messages.
func (p *started) fill(ctx context.Context) {
	topics, groups := p.config.Topics(), p.config.Groups()
	made := []*configclient.Topic{
		{Name: madeTopic, ReadQueues: startedQueues, WriteQueues: startedQueues, Order: true, Attributes: map[string]string{"message.type": "FIFO"}},
		{Name: "Made-One", ReadQueues: 1, WriteQueues: 1},
		{Name: "Made-ReadOnly", ReadQueues: 8, WriteQueues: 4, Perm: new(int32(4))},
		{Name: "Made_WriteOnly", ReadQueues: 2, WriteQueues: 6, Perm: new(int32(2)), SysFlag: 1, FilterType: configsyncv1.TopicFilterType_TOPIC_FILTER_TYPE_MULTI_TAG},
		{Name: "Made-Many", ReadQueues: 700, WriteQueues: 300, Perm: new(int32(7))},
	}
	for _, group := range []string{madeGroup, orderlyGroup, importedGroup} {
		made = append(made, &configclient.Topic{Name: "%RETRY%" + group, ReadQueues: 1, WriteQueues: 1})
	}
	for _, t := range made {
		must.Get(topics.Create(ctx, t, nil))
	}
	for _, g := range []*configclient.Group{
		{Name: madeGroup, RetryMaxTimes: new(int32(7)), ConsumeEnable: new(false), BrokerId: 5},
		{
			Name: orderlyGroup, RetryQueues: new(int32(2)), ConsumeFromMinEnable: new(false), ConsumeBroadcastEnable: new(false),
			NotifyConsumerIdsChangedEnable: new(false), WhichBrokerWhenConsumeSlowly: new(int64(3)), ConsumeMessageOrderly: true,
			ConsumeTimeoutMinutes: new(int32(30)), Attributes: map[string]string{"a": "b"},
		},
	} {
		must.Get(groups.Create(ctx, g, nil))
	}
	p.setQueues(ctx, importedQueues)
	must.Get(groups.Update(ctx, &configclient.Group{Name: importedGroup, RetryMaxTimes: new(int32(9))},
		[]string{"retry_max_times"}, false, configclient.Condition{}))
	must.Do(topics.Delete(ctx, droppedTopic, configclient.Condition{}))
	p.tandem.fill(ctx, madeTopic, startedQueues, startedPuts)
}

// commit makes and resets offsets, and notes what Tandem has then.
func (p *started) commit(ctx context.Context) {
	offsets := p.config.Offsets()
	var all []*configclient.Offset
	for queue, at := range []int64{0, 1, 22, startedPuts} {
		all = append(all, &configclient.Offset{Group: madeGroup, Topic: madeTopic, QueueId: int32(queue), Offset: at},
			&configclient.Offset{Group: orderlyGroup, Topic: "Plain", QueueId: int32(queue), Offset: int64(queue) + 3})
	}
	must.Get(offsets.CommitBatch(ctx, all, true))
	must.Get(offsets.Reset(ctx, &configclient.ResetRequest{
		Group: orderlyGroup, Topic: "Plain", QueueId: new(int32(3)), To: &configsyncv1.ResetRequest_Offset{Offset: 2},
	}))
	must.Get(offsets.CommitDelay(ctx, []*configclient.DelayOffset{{Level: 17, Offset: 5}, {Level: 18, Offset: 4}}))
	p.had = p.answers(ctx)
}

// again stops Tandem, starts it and stops it: its files must hold the same, unknown fields among it.
func (p *started) again(ctx context.Context) {
	p.shut(ctx)
	p.lives(ctx, false)
	left := strange(p.store)
	must.Hold(left == strangeAll, "the files that Tandem wrote have %d of %d unknown fields", left, strangeAll)
	p.wrote = readTables(p.store)
	p.say("Tandem wrote %s; a restart changed no key and no value; all %d unknown fields are there", p.wrote.count(), left)
}

// lives lets Tandem live on the folder for a while: it must have what it had, and write what it found.
func (p *started) lives(ctx context.Context, foreign bool) {
	before := storeDocuments(p.store)
	p.open(ctx)
	now := p.answers(ctx)
	must.Do(p.had.same(now, foreign))
	for _, queues := range []int32{importedQueues + 1, importedQueues} { // the file is written anew, whatever a start does
		topic := &configclient.Topic{Name: importedTopic, ReadQueues: queues} // fewer write queues would leave a grace time
		must.Get(p.config.Topics().Update(ctx, topic, []string{"read_queues"}, false, configclient.Condition{}))
	}
	p.shut(ctx)
	after := storeDocuments(p.store)
	d := before.differs(after)
	must.Hold(d == "", "a start of Tandem on these files changed them: %s", d)
}

// setQueues changes the imported topic, which has unknown fields.
func (p *started) setQueues(ctx context.Context, n int32) {
	must.Get(p.config.Topics().Update(ctx, &configclient.Topic{Name: importedTopic, WriteQueues: n},
		[]string{"write_queues"}, false, configclient.Condition{}))
}

// serve starts a broker on Tandem's files, asks it for its tables, by codes and by mqadmin, and stops it.
func (p *started) serve(ctx context.Context) {
	b := p.master(ctx, "broker", p.store)
	p.client.ask(ctx, "route %s", madeTopic)
	folder := filepath.Join(p.dir, "answers")
	must.Do(os.MkdirAll(filepath.Join(folder, "config"), 0o755))
	p.client.ask(ctx, "tables %s %s", b.addr, filepath.Join(folder, "config"))
	exported := readTables(folder)
	d := differsForJava(p.q.Version, p.wrote, exported)
	must.Hold(d == "", "the broker's answers differ from Tandem's files: %s", d)
	p.say("a RocketMQ %s broker started on them; its answers to codes 21, 43, 45 and 201 are the same", p.q.Version)
	p.askAll(ctx, b.addr)
	p.left = strange(p.store)
	stop(ctx, b)
}

// back starts Tandem on what the broker left: nothing is lost but what that had dropped.
func (p *started) back(ctx context.Context) string {
	left := strange(p.store)
	p.lives(ctx, true)
	p.say("Tandem on the broker's files has all it had, and wrote no key and no value otherwise; of the %d fields that "+
		"the broker does not know its files had %d while it ran and %d when it had stopped", strangeAll, p.left, left)
	return fmt.Sprintf("%s shows Tandem's topics, groups and offsets, by mqadmin too, and Tandem has all of them after it", p.q.Version)
}
