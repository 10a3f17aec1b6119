package cli

import (
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

// unsafeRequests has each request in three forms: a call of the API with its JSON, a command, and a form of the
// console. All three refusals have the text, which belongs to the reason. The broker group limits all three.
var unsafeRequests = []struct{ name, broker, reason, text, call, command, form string }{
	{
		"more queues for a FIFO topic with lag", "", "FIFO_HAS_LAG", "wait, 2 for u-pay",
		`TopicService/UpdateTopic "topic":{"name":"u-fifo","readQueues":5,"writeQueues":5}`,
		"topic update u-fifo --queues 5",
		"/topic/change?name=u-fifo&read_queues=5&write_queues=5",
	},
	{
		"a broker group leaves a FIFO topic with lag", "broker-b", "FIFO_HAS_LAG", "wait, 2 for u-pay",
		`TopicService/UpdateTopic "topic":{"name":"u-fifo","perm":4}`,
		"topic update u-fifo --perm r",
		"/topic/change?name=u-fifo&perm=r",
	},
	{
		"a new topic in a retired broker group", "broker-b", "BROKER_RETIRING", "takes no more sends",
		`TopicService/CreateTopic "topic":{"name":"u-new"}`,
		"topic create u-new",
		"/topic/create?name=u-new",
	},
	{
		"sends to a retired broker group", "broker-b", "BROKER_RETIRING", "takes no more sends",
		`TopicService/UpdateTopic "topic":{"name":"u-plain","perm":6}`,
		"topic update u-plain --perm rw",
		"/topic/change?name=u-plain&perm=rw&was.perm=r",
	},
	{
		"a window for dead letters", "", "INVALID_FIELD", "would have no effect",
		`TopicService/CreateTopic "topic":{"name":"%DLQ%u-new","attributes":{"dedup.window":"1m"}}`,
		"topic create %DLQ%u-new --dedup-window 1m",
		"/topic/create?name=%25DLQ%25u-new&window=1m",
	},
	{
		"a parent topic of the system", "", "INVALID_FIELD", "of the type LITE",
		`ConsumerGroupService/UpdateConsumerGroup "group":{"name":"u-pay","attributes":{"lite.bind.topic":"%DLQ%g"}}`,
		"group update u-pay --lite-parent %DLQ%g",
		"/group/change?name=u-pay&parent=%25DLQ%25g",
	},
	{
		"a reset beyond the end of a queue", "broker-a", "OFFSET_BEYOND_END", "the offset is beyond the end",
		`OffsetService/ResetOffsets "group":"u-pay","topic":"u-fifo","queueId":0,"offset":9`,
		"offset reset -g u-pay -t u-fifo --queue 0 --to 9 --yes",
		"/reset?group=u-pay&topic=u-fifo&to=offset&at=9&queue=broker-a/0",
	},
	{
		"one offset for several broker groups", "", "SEVERAL_BROKERS", "this concerns one broker group",
		`OffsetService/ResetOffsets "group":"u-pay","topic":"u-fifo","queueId":0,"offset":2`,
		"offset reset -g u-pay -t u-fifo --queue 0 --to 2 --yes",
		"/reset?group=u-pay&topic=u-fifo&to=offset&at=2&queue=0",
	},
	{
		"a resend that no consumer would get", "broker-a", "NO_RETRY_TOPIC", "reads no retry topic",
		`MessageService/ResendDeadLetters "group":"u-puller"`,
		"dlq resend -g u-puller --all",
		"/resend?group=u-puller&until=9999999999999",
	},
}

// TestUnsafeRequestsAreRefusedAlike asks a real proxy's API, the command line and the console.
func TestUnsafeRequestsAreRefusedAlike(t *testing.T) {
	t.Parallel()
	s := twoGroups(t)
	prepareUnsafeRequests(s)
	consoles := map[string]string{}
	for _, broker := range []string{"", "broker-a", "broker-b"} {
		out, _, stop := startCtl(t, s.addr, "console", "--listen=127.0.0.1:0", "--timeout=1m", "--broker="+broker,
			"--allow=topics,groups,offsets,resend")
		defer stop()
		out.waitFor(t, "Ctrl-C")
		consoles[broker] = regexp.MustCompile(`http://[^/\s]+`).FindString(out.String())
	}
	state := func() (all string) {
		for _, line := range []string{"topic list", "group list -o json", "offset list -g u-pay", "dlq list -o json"} {
			r := s.try(line)
			if all += r.out; r.code != exitOK {
				t.Fatalf("%s: %+v", line, r)
			}
		}
		return all
	}
	before, proxy := state(), servicetest.Dial(t, s.addr)
	for _, safe := range []string{
		`TopicService/CreateTopic "topic":{"name":"u-new"}`,
		`TopicService/UpdateTopic "topic":{"name":"u-fifo","writeQueues":1},"force":true`,
		`ConsumerGroupService/UpdateConsumerGroup "group":{"name":"u-new"},"allowMissing":true`,
		`ConsumerGroupService/DeleteConsumerGroup "name":"u-pay"`,
	} {
		if err := s.callAPI(proxy, safe+`,"validateOnly":true`); err != nil || state() != before {
			t.Fatalf("%s with validate_only has failed, or has changed something: %v", safe, err)
		}
	}
	for _, u := range unsafeRequests {
		for _, validateOnly := range []bool{true, false} {
			err := s.callAPI(proxy, fmt.Sprintf(`%s,"broker":%q,"validateOnly":%t`, u.call, u.broker, validateOnly))
			if errdefs.ReasonOf(err) != u.reason || !strings.Contains(err.Error(), u.text) {
				t.Errorf("%s: the API answers %v, with validate_only %t", u.name, err, validateOnly)
			}
		}
		if r := s.try(u.command + " --broker=" + u.broker); r.code == exitOK || !hasAll(r, []string{u.text}) {
			t.Errorf("%s: the command answers %+v", u.name, r)
		}
		page := s.submit(consoles[u.broker], u.form+"&step=review")
		if !strings.Contains(strings.ToLower(page), strings.ToLower(u.text)) { // The console begins with a capital.
			t.Errorf("%s: the console answers\n%s", u.name, page)
		}
		if after := state(); after != before {
			t.Fatalf("%s has changed\n%s\ninto\n%s", u.name, before, after)
		}
	}
	checkLiteAttributes(s, proxy)
}

// checkLiteAttributes sets values with --attribute that the flags --lite-* refuse. Scripts rely on their success.
func checkLiteAttributes(s *stage, proxy grpc.ClientConnInterface) {
	const lite = "group create --lite-parent u-short "
	for line, text := range map[string]string{
		"topic create u-normal --attribute lite.topic.expiration=-1":           "type is not LITE",
		"topic create u-short --type LITE --attribute lite.topic.expiration=1": "counts as 15 minutes",
		"group create u-unbound --attribute lite.sub.model=Shared":             "has no effect until",
		lite + "u-both --lite-wildcard --attribute lite.sub.model=Exclusive":   "has no effect with",
		lite + "u-none --attribute lite.sub.client.quota=0":                    "quota=0",
	} {
		s.run(line, exitOK, text)
	}
	err := s.callAPI(proxy,
		`ConsumerGroupService/UpdateConsumerGroup "group":{"name":"u-none","attributes":{"lite.sub.wildcard":"false"}}`)
	if errdefs.ReasonOf(err) != "INVALID_FIELD" {
		s.t.Errorf("a wildcard with the value false: %v", err)
	}
}

// prepareUnsafeRequests leaves a FIFO topic with lag, a dead letter, and broker-b on its way out.
func prepareUnsafeRequests(s *stage) {
	s.run("topic create u-fifo --type FIFO --queues 2", exitOK)
	s.run("topic create u-plain --queues 1", exitOK)
	s.run("group create u-pay --orderly", exitOK)
	s.fill(0, "u-fifo", 3)
	s.run("offset commit -g u-pay -t u-fifo --queue 0 --offset 1 --broker broker-a", exitOK)

	patient := admin.Options{Timeout: cluster.Patience, Patience: cluster.Patience}
	c, err := admin.Open(s.t.Context(), s.groups[0].Addrs, patient)
	s.must(err)
	s.t.Cleanup(func() { c.Close() })
	co, err := c.Brokers()[0].Coordinator()
	s.must(err)
	s.cos = append(s.cos, co)
	s.fill(0, "u-plain", 1)
	s.kill(0, 1, "u-puller", "u-plain")
	s.must(co.Leave(s.t.Context(), "u-puller", "worker-1"))
	s.keepPuller("u-puller")
	s.run("retire broker-b --yes", exitFailed, "topic u-fifo: ")
}

// keepPuller gives a consumer group a classic pull consumer in the first broker group, until the test ends.
func (s *stage) keepPuller(group string) {
	ctx := s.t.Context()
	report := &configsyncv1.RelayPullersRequest{News: &configsyncv1.RelayPullersRequest_Report{
		Report: &configsyncv1.PullerReport{Group: group, Pullers: []*configsyncv1.Puller{{ClientId: "pull-1"}}},
	}}
	var relay sync.WaitGroup
	s.t.Cleanup(relay.Wait)
	relay.Go(func() {
		_ = s.cos[0].ServePullers(ctx, func(stream coordinator.PullerStream, _ *coordinator.Serving) (err error) {
			for err = stream.Send(report); err == nil && backoff.Sleep(ctx, time.Second); {
				err = stream.Send(report)
			}
			return err
		})
	})
	s.soon("group members "+group, "pull-1")
}

// callAPI makes a call that is written as SERVICE/METHOD and the fields of its request in JSON, and returns its error.
func (s *stage) callAPI(conn grpc.ClientConnInterface, call string) error {
	path, fields, _ := strings.Cut("tandem.admin.v1."+call, " ")
	name := protoreflect.FullName(strings.Replace(path, "/", ".", 1))
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	s.must(err)
	method, _ := found.(protoreflect.MethodDescriptor)
	request := dynamicpb.NewMessage(method.Input())
	s.must(protojson.Unmarshal([]byte("{"+fields+"}"), request))
	stream, err := conn.NewStream(s.t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/"+path)
	s.must(err)
	_ = stream.SendMsg(request) // RecvMsg has the status.
	for err == nil {
		err = stream.RecvMsg(dynamicpb.NewMessage(method.Output()))
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return grpcx.FromStatus(err)
}

// submit sends a form, written as PATH?FIELDS, to a console. It confirms a question, and returns the last page.
func (s *stage) submit(site, form string) string {
	path, fields, _ := strings.Cut(form, "?")
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, site+path, strings.NewReader(fields))
	s.must(err)
	req.Header.Set("Origin", site)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultClient.Do(req)
	s.must(err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	s.must(err)
	if ticket := regexp.MustCompile(`name="ticket" value="(\w+)"`).FindSubmatch(page); ticket != nil {
		return s.submit(site, path+"?step=confirm&ticket="+string(ticket[1]))
	}
	return html.UnescapeString(string(page))
}
