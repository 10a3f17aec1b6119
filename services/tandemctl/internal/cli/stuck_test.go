package cli

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// TestStuckGroups runs on real brokers. With -v it shows each command with its output.
func TestStuckGroups(t *testing.T) {
	bin := programtest.BinDir(t, "broker")
	t.Run("diagnosis", func(t *testing.T) {
		t.Parallel()
		s := newStage(t, bin, []int{1, 1})
		s.scene("fifo", stuckQueue)
		s.scene("tag", misspeltTag)
		s.scene("poison", poisonMessage)
		s.scene("idle", idleGroup)
		s.scene("retries", waitingRetries)
		s.scene("priorities", priorities)
		s.scene("lite", liteTopics)
	})
	t.Run("details", func(t *testing.T) {
		t.Parallel()
		s := newStage(t, bin, []int{1, 1})
		exactExports(s)
		searches(s)
		groupWithoutMembers(s)
		manyGroups(s)
		oneBrokerGroupDown(s)
	})
	t.Run("lag", func(t *testing.T) {
		t.Parallel()
		s := newStage(t, bin, []int{1, 1})
		allCountTheSameLag(s)
		lateStartersDoNotBlockForEver(s)
		manyUnstartedTopics(s)
		lagWithoutTheOtherBrokerGroup(s)
	})
	t.Run("team", func(t *testing.T) {
		t.Parallel()
		aTeamAndItsGroup(securedStage(t, bin))
	})
	t.Run("message API", func(t *testing.T) {
		t.Parallel()
		s := securedStage(t, bin)
		messageRights(s)
		largeBodies(s)
	})
	t.Run("failover", func(t *testing.T) {
		t.Parallel()
		// With a short timeout, a busy machine would change the master before the test does.
		s := newStage(t, bin, []int{3}, "ha.masterRole=SYNC_MASTER", "ha.required=1", "ha.failover=true",
			"ha.failoverTimeout=6s", "messageIndexEnable=false")
		s.run("group create fulfil", exitOK)
		s.topic("%RETRY%fulfil")
		s.put(0, retryOf("%RETRY%fulfil", "14"))
		resendOverAFailover(s)
		s.soon("group describe fulfil", "a lag of 1 message", "1 retry waits for its delay")
	})
}

func text(topic, tag, body string) *client.Message {
	return &client.Message{Topic: topic, Tag: tag, Body: []byte(body)}
}

// A member takes the first message of an ordered queue, and never acknowledges it. The remedy is run as it is printed.
func stuckQueue(s *stage) {
	s.topic("payments")
	var ids []string
	for i := range 50 {
		ids = append(ids, s.put(1, text("payments", "", fmt.Sprint("payment ", i))))
	}
	r := coordinator.Request{Group: "ledger", Topic: "payments", Ordered: true}
	s.take(1, 1, r)
	out := s.soon("group describe ledger", "1 member, a lag of 50 messages", "broker-b payments 0 50",
		ids[0]+" in flight 1 worker-1 in 59m",
		"FIFO_QUEUE_STUCK: the ordered queue 0 of payments in broker-b is stuck at message "+ids[0], "49 messages behind it").out
	s.metric(1, "lag_age_seconds", "ledger", "([4-9]|[1-9][0-9]+)")
	s.metric(1, "members", "ledger", "1")
	// The first search starts the key index, and is refused if that takes long.
	s.soon("get --id "+ids[0], "broker-b payments 0 0", "ledger in flight 1 worker-1")
	s.run(regexp.MustCompile("`tandemctl (offset reset[^`]*)`").FindStringSubmatch(out)[1]+" --yes", exitOK)
	if got := s.take(1, 1, r)[0]; got.GetQueueOffset() != 1 {
		s.t.Errorf("after the remedy it gets %v", got)
	}
}

// retryOf is what the proxy stores after the first failure of a classic consumer. The level 14 is 10 minutes.
func retryOf(topic, level string) *client.Message {
	return &client.Message{Topic: topic, Body: []byte("x"), ReconsumeTimes: 1, Properties: map[string]string{"DELAY": level}}
}

func waitingRetries(s *stage) {
	s.run("group create fulfil", exitOK)
	s.topic("%RETRY%fulfil")
	s.topic("reminders")
	retry := func(topic, level string) string { return s.put(1, retryOf(topic, level)) }
	retry("reminders", "14")
	id := retry("%RETRY%fulfil", "14")
	retry("%RETRY%fulfil", "15")
	s.soon("offset lag --group fulfil", "broker-b %RETRY%fulfil fulfil 1 2 2", "includes 2 messages whose retry is not due yet")
	s.run("group describe fulfil", exitOK, "a lag of 2 messages", "waiting retries: 2", id+" retry later 1 - in",
		"RETRIES_WAITING: 2 retries wait for their delay", "The oldest is message "+id+", with 1 failure")
	s.metric(1, "lag_messages", "fulfil", "2")
	s.metric(1, "lag_age_seconds", "fulfil", "[1-9][0-9]*")
	due := retry("%RETRY%fulfil", "1")
	s.soon("group describe fulfil", "a lag of 3 messages", "waiting retries: 2", due+" waiting")
}

func misspeltTag(s *stage) {
	s.topic("orders")
	var id string
	for i := range 40 {
		id = s.put(i%2, text("orders", []string{"paid", "paid", "paid", "shipped"}[i%4], "order"))
	}
	r := coordinator.Request{Group: "mail", Topic: "orders", Tags: "shipepd"}
	s.await("that all is filtered", func() bool {
		s.take(0, 0, r)
		s.take(1, 0, r)
		return hasAll(s.try("group describe mail"), []string{"filtered: 40,"})
	})
	s.run("group describe mail", exitOK, "no lag", `FILTER_MATCHES_NOTHING: the filter "shipepd" has matched nothing in orders`,
		"dropped 40 messages", `"paid" (30), "shipped" (10)`, `did you mean "shipped" for "shipepd"?`)
	s.soon("get --id "+id, "mail filtered")
	s.metric(0, "filtered_messages_total", "mail", "20")

	s.run("offset reset --group mail --topic orders --to first --yes", exitOK)
	r.Tags = "shipped"
	s.take(0, 0, r)
	for _, d := range s.take(1, 10, r) {
		s.must(s.cos[1].Ack(s.t.Context(), "mail", "orders", d.Handle)[0])
	}
	s.soon("group describe mail", "no lag", "nothing is known to hold the group up")
}

func poisonMessage(s *stage) {
	s.topic("invoices")
	sent := text("invoices", "eu", "three\nlines\n\xff")
	sent.Keys, sent.Properties = []string{"invoice-17", "acme"}, map[string]string{"customer": "Müller & <Söhne>"}
	id := s.put(0, sent)
	other := coordinator.Request{Group: "archive", Topic: "invoices"}
	s.must(s.cos[0].Ack(s.t.Context(), "archive", "invoices", s.take(0, 1, other)[0].Handle)[0])

	r := coordinator.Request{Group: "billing", Topic: "invoices", MaxAttempts: 4}
	for range 3 {
		s.must(s.cos[0].ChangeInvisible(s.t.Context(), "billing", "invoices", s.take(0, 1, r)[0].Handle, 0))
	}
	s.run("group describe billing", exitOK, "POISON_MESSAGE: message "+id+" in queue 0 of invoices in broker-a fails again",
		"3 attempts so far", "a dead letter after 4 failures")
	s.kill(0, 1, "billing", "invoices")
	s.run("group describe billing", exitOK, "dead letters: 1,", "DEAD_LETTERS", id, "after 4 attempts")
	s.soon("get --id "+id, "%DLQ%billing", "archive finished", "billing dead letter 4")
	s.run("dlq list --group billing", exitOK, "broker-a "+id+" invoices", "4 no eu invoice-17 acme")
	s.metric(0, "retries_total", "billing", "3")
	s.metric(0, "dead_messages", "billing", "1")

	s.run("dlq resend --group billing --all --dry-run", exitOK, "WOULD RESEND", "broker-a 1 0 0")
	s.run("dlq resend --group billing --all", exitOK, "broker-a 1 0 0 %RETRY%billing_invoices")
	got := s.take(0, 1, r)[0]
	if m := got.GetMessage(); got.Attempt != 1 || m.GetTopic() != "invoices" || !bytes.Equal(m.GetBody(), sent.GetBody()) ||
		m.GetTag() != "eu" || !slices.Equal(m.GetKeys(), sent.GetKeys()) || m.GetProperties()["UNIQ_KEY"] != id ||
		m.GetProperties()["customer"] != "Müller & <Söhne>" {
		s.t.Errorf("the group gets %v", got)
	}
	s.must(s.cos[0].Ack(s.t.Context(), "billing", "invoices", got.Handle)[0])
	s.run("dlq resend --group billing --id "+id, exitOK, "broker-a 0 1 0", "nothing is left to resend")
	s.take(0, 0, r)
	s.take(0, 0, other)
	s.run("get --id "+id, exitOK, "billing resent, finished")
	s.run("group describe billing", exitOK, "no lag", "dead letters: 0, resent: 1", "nothing is known to hold the group up")
	s.metric(0, "dead_messages", "billing", "0")
	s.metric(0, "dead_letters_total", "billing", "1")

	s.run("topic update %RETRY%billing_invoices --perm w --broker broker-a", exitOK)
	s.soon("get --id "+id, "billing resent 4")
	s.run("topic update %RETRY%billing_invoices --perm rw --broker broker-a", exitOK)
	s.soon("get --id "+id, "billing resent, finished")

	s.run("dlq resend --group billing --again "+id, exitOK, "broker-a 1 0 0")
	s.kill(0, 1, "billing", "invoices") // a second dead letter with the id
	s.run("dlq resend --group billing "+id, exitOK, "broker-a 1 1 0")
	s.take(0, 1, r)
}

func idleGroup(s *stage) {
	s.topic("reports")
	s.put(0, text("reports", "", "report"))
	s.take(0, 1, coordinator.Request{Group: "printer", Topic: "reports"})
	s.must(s.cos[0].Leave(s.t.Context(), "printer", "worker-1"))
	s.run("group describe printer", exitOK, "NO_MEMBERS: the group has no members, and a lag of 1 message")
	s.run("group create printer --consume-enable=false --broker broker-a", exitOK)
	s.run("group describe printer", exitOK, "CONSUMING_DISABLED: consuming is disabled for the group in broker-a")
	s.run("group describe pritner", exitFailed, `did you mean "printer"?`)
	s.run("dlq list --group pritner", exitFailed, `did you mean "printer"?`)
	s.run("dlq list --group printer", exitOK, "has no dead letters")
	s.run("group describe a.b", exitUsage, `"."`)
}

func exactExports(s *stage) {
	s.topic("raw")
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	w.Write([]byte("was compressed"))
	w.Close()
	bodies := []string{"<a>\t\"\\ \u2028 é e\u0301 \x00\r\n", "\xff\xfe\x00\x80", "was compressed", " \uFFFD"}
	var ids []string
	for i, body := range bodies {
		m := text("raw", "t\x1b[2J", body)
		m.Properties = map[string]string{"a b": "line\nbreak"}
		if i == 2 {
			m.Body, m.SysFlag = packed.Bytes(), 1
		}
		ids = append(ids, s.put(i/2, m))
	}
	s.kill(0, 2, "bytes", "raw")
	s.kill(1, 2, "bytes", "raw")
	file := filepath.Join(s.t.TempDir(), "dead.jsonl")
	s.run("dlq export -g bytes --all --file "+file, exitOK, "wrote 4 dead letters")
	s.run("dlq export -g bytes --all --file "+file, exitFailed, "exists")
	written, err := os.ReadFile(file)
	s.must(err)
	all := jsonLines[admin.Exported](s, string(written))
	for i, e := range all {
		if e.Body+string(e.BodyBase64) != bodies[i] || (e.Body == "") != (i == 1) || e.ID != ids[i] || e.Topic != "raw" ||
			e.Tag != "t\x1b[2J" || e.Properties["a b"] != "line\nbreak" {
			s.t.Errorf("dead letter %d is exported as %+v", i, e)
		}
		if r := s.try("dlq show -g bytes --raw " + ids[i]); r.out != bodies[i] {
			s.t.Errorf("dead letter %d is shown as %+v", i, r)
		}
	}
	for _, line := range []string{"dlq show -g bytes --all", "dlq list -g bytes", "get -t raw"} {
		if r := s.run(line, exitOK, ids...); strings.ContainsAny(r.out, "\x1b\r\x00") {
			s.t.Errorf("%s writes control characters", line)
		}
	}
	if r := s.try("get -t raw --raw"); !strings.Contains(r.out, packed.String()) {
		s.t.Errorf("get --raw has not written the stored bytes: %q", r.out)
	}
	s.run("dlq list -g bytes --max 1", exitOK, ids[3], "there are older dead letters")
	s.run("dlq list", exitOK, "broker-a bytes 2 0", "broker-b bytes 2 0")
	s.run("dlq resend -g bytes --until 1h", exitOK, "no dead letter of the group bytes matches")
	s.run("dlq resend -g bytes --id nothing --id "+ids[1], exitFailed, "broker-a 1 0 0", "with the id nothing")
	s.run("dlq resend -g bytes --since 1h --broker broker-b", exitOK, "broker-b 2 0 0")
	if left := jsonLines[admin.Exported](s, s.try("dlq export -g bytes --all --waiting").out); len(all) != 4 ||
		len(left) != 1 || left[0].ID != ids[0] {
		s.t.Errorf("of %d dead letters these wait: %+v", len(all), left)
	}
	s.run("topic delete %DLQ%bytes --yes", exitOK)
	s.run("dlq list -g bytes", exitOK, "has no dead letters")
}

func searches(s *stage) {
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	s.topic("events")
	var ids []string
	for i := range 4 {
		m := text("events", fmt.Sprint("t", i/2), fmt.Sprint("e", i))
		m.Keys = []string{"k"}
		if i == 3 {
			m.Properties = map[string]string{"traceparent": "00-" + trace + "-00f067aa0ba902b7-01"}
		}
		ids = append(ids, s.put(i%2, m))
		stored := time.Now().UnixMilli()
		s.await("the next millisecond", func() bool { return time.Now().UnixMilli() > stored })
	}
	s.soon("get -t events --since 1h --raw", "e0 e1 e2 e3")
	s.soon("get -t events --key k") // starts the key index
	s.run("get -t events --since 1h --max 2", exitOK, ids[0], ids[1], "later messages match too")
	for line, want := range map[string]string{
		"--until 0s --max 3": "e3 e2 e1", "--since 1h --filter t1": "e2 e3", "--until 0s --filter t0 --max 1": "e1",
		"--key k": "e3 e2 e1 e0", "": "e0 e2 e1 e3", "--broker broker-b": "e1 e3", "--until 1h": "",
	} {
		if r := s.try("get -t events --raw " + line); strings.Join(strings.Fields(r.out), " ") != want || r.code != exitOK {
			s.t.Errorf("get %s: %+v, want %s", line, r, want)
		}
	}
	s.run("get --id "+ids[3], exitOK, "MESSAGE ID TRACE ID", "broker-b events", ids[3]+" "+trace)
	s.run("get -o json --id "+ids[3], exitOK, `"broker":"broker-b"`, `"traceId":"`+trace, `"bodyText":"e3"`)
	s.run("get --id nothing", exitOK, "no message matches")
	s.run("get --offset 0", exitUsage, "broker-a, broker-b")
	later := text("events", "", "later")
	later.Properties = map[string]string{"TIMER_DELAY_SEC": "3600"}
	s.soon("get --id "+s.put(0, later), "events (not delivered yet)")
}

func groupWithoutMembers(s *stage) {
	s.topic("plain")
	s.put(0, text("plain", "", "m"))
	s.kill(0, 1, "committer", "plain")
	s.must(s.cos[0].Leave(s.t.Context(), "committer", "worker-1"))
	s.soon("offset commit -g committer -t plain --queue 0 --offset 1 --broker broker-a")
	s.run("dlq resend -g committer --all", exitOK, "%RETRY%committer_plain", "has no members")
	s.kill(0, 1, "committer", "plain") // The next member gets it.
	for _, line := range []string{"offset lag -g", "offset list -g", "group members"} {
		s.run(line+" comitter", exitOK, `did you mean "committer"?`)
	}
	s.run("offset reset -g committer -t plain --time 2999-01-01T00:00:00Z --dry-run", exitOK, "is in the future")

	for line, says := range map[string]string{
		"resend -g committer": "select dead letters", "export --all": "--group is missing",
		"resend -g committer --all --since 1h": "--all does not go", "show -g committer --all --raw": "needs one id",
		"list -g committer --since noon": "is not a time", "resend -g a.b --all": "position 1",
	} {
		s.run("dlq "+line, exitUsage, says)
	}
}

// The series by group are bounded, and those that matter are among them.
func manyGroups(s *stage) {
	s.topic("wide")
	s.put(0, text("wide", "", "m"))
	var offsets []*config.Offset
	for i := range 2000 {
		offsets = append(offsets, &config.Offset{Group: fmt.Sprintf("g%04d", i), Topic: "wide", Offset: int64(1 - i/1990)})
	}
	s.soon("get -t wide --raw", "m")
	for some := range slices.Chunk(offsets, config.MaxCommits) {
		_, err := s.groups[0].Config.Offsets().CommitBatch(s.t.Context(), some, true)
		s.must(err)
	}
	s.metric(0, "members", "g1999", "0")
	var last string
	defer func() { s.t.Log(last) }()
	s.await("1,000 series of each metric", func() bool { // a scrape leaves out what the storage does not answer in time
		began := time.Now()
		page, right := s.metrics(0), true
		last = fmt.Sprintf("a scrape with 2,000 groups takes %v, and has %d bytes", time.Since(began), len(page))
		for _, name := range []string{"lag_age_seconds", "members", "retries_total", "dead_messages", "dead_letters_total"} {
			if n := strings.Count(page, "\ntandem_consumer_"+name+"{"); n != 1000 {
				last, right = fmt.Sprintf("%s; %s has %d series", last, name, n), false
			}
		}
		return right
	})
}

func oneBrokerGroupDown(s *stage) {
	s.topic("half")
	id := s.put(0, text("half", "", "m"))
	s.kill(0, 1, "half", "half")
	s.groups[1].Nodes[0].Storage().Kill()
	for line, says := range map[string]string{
		"group describe half": "dead letters: 1", "get --id " + id: id, "get -t half": id, "dlq list -g half": id,
		"dlq export -g half --all": id, "dlq resend -g half --all --dry-run": "broker-a 1 0 0",
	} {
		s.scene(line, func(s *stage) { // broker-a may miss the short timeout too
			s.until(line+" --timeout 3s", exitFailed, says, "partial result: it covers broker-a")
		})
	}
}

// The master is killed while it resends. None of this needs a key index.
func resendOverAFailover(s *stage) {
	const count = 3000
	g := s.groups[0]
	s.topic("jobs")
	s.put(0, text("jobs", "", "first"))
	s.kill(0, 1, "workers", "jobs")
	var dead []*client.Message
	for i := range count - 1 {
		m := text("%DLQ%workers", "", fmt.Sprint(i))
		m.QueueId, m.Properties = new(int32(0)), map[string]string{"DLQ_ORIGIN_TOPIC": "jobs"}
		dead = append(dead, m)
	}
	stored, err := g.Client.Producer(client.ProducerOptions{}).PutBatch(s.t.Context(), dead)
	s.must(err)
	id := stored[count/2].GetMessageId()
	s.soon("dlq list", fmt.Sprint("workers ", count))
	s.run("dlq resend -g workers "+id, exitOK, "1 0 0")
	master, err := g.Ready(s.t.Context())
	s.must(err)
	done := make(chan result)
	go func() { done <- s.try("dlq resend -g workers --all") }()
	copies := func() int64 {
		queues, _ := g.Client.Reader().Queues(s.t.Context(), "%RETRY%workers_jobs")
		if len(queues) == 0 {
			return 0
		}
		return queues[0].GetMaxQueueOffset()
	}
	late := time.Now().Add(time.Minute)
	for copies() < 10 { // without a pause, so that the kill comes early
		if time.Now().After(late) {
			s.t.Fatal("nothing is resent")
		}
	}
	g.Nodes[master].Storage().Kill()
	s.t.Logf("the interrupted command: %+v", <-done)
	s.soon("dlq resend -g workers --all", "nothing is left to resend")
	want := []string{"first"}
	for _, m := range dead {
		want = append(want, string(m.GetBody()))
	}
	single := 1 + count/2
	want = slices.Concat(want[single:single+1], want[:single], want[single+1:])
	var got []string
	s.await("all copies", func() bool { // the node that is read may be a slave
		got = strings.Fields(s.try("get -t %RETRY%workers_jobs --raw --max 10000").out)
		return len(got) >= count
	})
	if !slices.Equal(got, want) {
		s.t.Errorf("the retry topic has %d copies, not each dead letter once and in order: %v", len(got), got)
	}
}
