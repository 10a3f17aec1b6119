package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// stage is real broker groups, and tandemctl aimed at all of them.
type stage struct {
	t      *testing.T
	groups []*cluster.Cluster
	cos    []*coordinator.Client
	addr   string
}

// newStage starts broker-a, broker-b and so on, each with its number of nodes.
func newStage(t *testing.T, bin string, nodes []int, settings ...string) *stage {
	t.Helper()
	s := &stage{t: t}
	var addrs []string
	for i, n := range nodes {
		l := cluster.NewLauncher(bin, t.TempDir())
		t.Cleanup(func() { l.Close() })
		l.Form = cluster.Broker
		g := l.Group(n, append(settings, "mappedFileSizeCommitLog=16MiB", "mappedFileSizeConsumeQueue=200000")...)
		for _, node := range g.Nodes {
			node.Storage().Settings = append(node.Storage().Settings, fmt.Sprintf("brokerName=broker-%c", 'a'+i))
		}
		s.must(errors.Join(g.Heal(), g.Connect(t.Context(), time.Minute)))
		co, err := coordinator.Dial(coordinator.Options{
			Storage: client.Options{Addresses: g.Addrs}, Config: config.Options{Addresses: g.SyncAddrs, Timeout: time.Minute},
		})
		s.must(err)
		t.Cleanup(func() { co.Close() })
		s.groups, s.cos = append(s.groups, g), append(s.cos, co)
		for _, addr := range slices.Concat(g.Addrs, g.SyncAddrs) {
			addrs = append(addrs, fmt.Sprintf("broker-%c/%s", 'a'+i, addr))
		}
	}
	for _, g := range s.groups {
		_, err := g.Ready(t.Context())
		s.must(err)
	}
	s.addr = strings.Join(addrs, ",")
	return s
}

// scene runs a part of a test beside the others.
func (s *stage) scene(name string, f func(*stage)) {
	s.t.Run(name, func(t *testing.T) {
		t.Parallel()
		f(&stage{t, s.groups, s.cos, s.addr})
	})
}

func (s *stage) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *stage) await(what string, ok func() bool) {
	s.t.Helper()
	tick, late := time.Tick(50*time.Millisecond), time.After(cluster.Patience)
	for !ok() {
		select {
		case <-tick:
		case <-late:
			s.t.Fatalf("waited in vain for %s", what)
		}
	}
}

func (s *stage) try(line string) result {
	args := append([]string{"--timeout=1m"}, strings.Fields(line)...)
	if !slices.Contains(args, "--addr") { // a second one would add to the first
		args = append(args, "--addr", s.addr)
	}
	return ctl(s.t, s.addr, "", args...)
}

func hasAll(r result, texts []string) bool {
	out := strings.Join(strings.Fields(r.out+r.err), " ")
	return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
}

// run expects an exit code and texts, in which one space stands for any. With -v it shows the output.
func (s *stage) run(line string, code int, texts ...string) result {
	s.t.Helper()
	r := s.try(line)
	s.t.Logf("$ tandemctl %s\n%.3000s%s", line, r.out, r.err)
	if r.code != code || !hasAll(r, texts) {
		s.t.Fatalf("exit code %d; want %d and %q", r.code, code, texts)
	}
	return r
}

// soon is run for what takes a moment to show.
func (s *stage) soon(line string, texts ...string) result {
	s.t.Helper()
	var r result
	defer func() { s.t.Helper(); s.t.Logf("$ tandemctl %s\n%.3000s%s", line, r.out, r.err) }()
	s.await(fmt.Sprintf("%q", texts), func() bool {
		r = s.try(line)
		return r.code == exitOK && hasAll(r, texts)
	})
	return r
}

// topic creates one with a single queue in each broker group.
func (s *stage) topic(name string) {
	s.t.Helper()
	for _, g := range s.groups {
		_, err := g.Config.Topics().Create(s.t.Context(), &config.Topic{Name: name, ReadQueues: 1, WriteQueues: 1}, nil)
		s.must(err)
	}
}

// put stores a message in queue 0 of a broker group, and returns its id.
func (s *stage) put(broker int, m *client.Message) string {
	s.t.Helper()
	m.QueueId = new(int32(0))
	r, err := s.groups[broker].Client.Producer(client.ProducerOptions{}).Put(s.t.Context(), m)
	s.must(err)
	if r.GetStatus() != client.StatusOK {
		s.t.Fatal(r)
	}
	return r.GetMessageId()
}

// take receives exactly n messages as a member.
func (s *stage) take(broker, n int, r coordinator.Request) (all []coordinator.Delivery) {
	s.t.Helper()
	r.ClientID, r.Invisible, r.Wait = "worker-1", time.Hour, time.Second
	s.await(fmt.Sprint(n, " messages"), func() bool {
		r.MaxMessages = int32(min(max(n-len(all), 1), 1024))
		if n == 0 {
			r.Wait = 0
		}
		b, err := s.cos[broker].Receive(s.t.Context(), r)
		if errdefs.ClassOf(err) == errdefs.Unavailable { // a call looks for the coordinator only as long as it waits
			return false
		}
		s.must(err)
		b.Confirm(s.t.Context(), len(b.Messages))
		all = append(all, b.Messages...)
		return len(all) >= n
	})
	if len(all) > n {
		s.t.Fatalf("got %v, want %d messages", all, n)
	}
	return all
}

// kill makes dead letters of the next n messages of a group.
func (s *stage) kill(broker, n int, group, topic string) {
	s.t.Helper()
	for _, d := range s.take(broker, n, coordinator.Request{Group: group, Topic: topic}) {
		s.must(s.cos[broker].DeadLetter(s.t.Context(), group, topic, d.Handle))
	}
	s.await("the dead letters", func() bool { // they are confirmed before their queue shows them
		resp, err := s.cos[broker].DeadLetterQueues(s.t.Context(), group)
		return err == nil && len(resp.GetQueues()) > 0 && resp.GetQueues()[0].GetWaiting() >= int64(n)
	})
}

func (s *stage) metrics(broker int) string {
	s.t.Helper()
	resp, err := http.Get("http://" + s.groups[broker].Nodes[0].Sync().Debug + "/metrics")
	s.must(err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	s.must(err)
	return string(page)
}

// metric waits for a series of a consumer group whose value matches a pattern.
func (s *stage) metric(broker int, name, group, value string) {
	s.t.Helper()
	line := regexp.MustCompile(fmt.Sprintf(`(?m)^tandem_consumer_%s\{consumer_group="%s".*\} %s$`, name, group, value))
	s.await(line.String(), func() bool { return line.MatchString(s.metrics(broker)) })
}

func jsonLines[T any](s *stage, text string) (all []T) {
	s.t.Helper()
	for line := range strings.Lines(text) {
		var v T
		s.must(json.Unmarshal([]byte(line), &v))
		all = append(all, v)
	}
	return all
}
