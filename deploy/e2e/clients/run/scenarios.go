package run

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// scenarios are begun in this order, several at a time: the long ones first.
var scenarios = slices.Concat(jobScenarios, []string{
	"retry-dlq", "tx-check", "tx-rollback", "restart", "steady", "share", "send-receive", "push", "tag-filter",
	"sql-filter", "fifo", "fifo-retry", "three-topics", "delay-time", "recall", "tx-commit", "invisible",
	"change-invisible", "new-group", "tls", "err-topic", "err-name", "err-body", "err-delay", "err-type",
	"err-secret", "err-right", "batch", "send-kinds", "delay-level", "broadcast", "request-reply", "assignment", "trace", "admin",
	"failover", "pull",
}, featureScenarios)

// restartScenarios are played in the layout restarts.
var restartScenarios = []string{"steady", "push", "fifo", "share", "tx-commit"}

// classicOnly and grpcOnly are the scenarios that the other protocol has no calls for.
var (
	classicOnly = []string{
		"batch", "send-kinds", "delay-level", "broadcast", "request-reply", "assignment", "trace", "pull",
	}
	grpcOnly = []string{"steady", "three-topics", "invisible", "change-invisible", "err-type"}
	// since5 need the classic client 5.
	since5 = []string{"delay-time", "recall", "err-delay", "assignment"}
	// javaOnly are not in the program of the classic Go client.
	javaOnly = []string{"send-receive", "send-kinds", "tls", "trace"}
	// vipScenarios have all kinds of sends.
	vipScenarios = []string{
		"push", "batch", "send-kinds", "fifo", "delay-level", "tx-commit", "tx-check", "retry-dlq", "err-body",
		"err-secret", "err-right",
	}
	// cppScenarios are those for which the Python package has calls.
	cppScenarios = []string{
		"send-receive", "push", "tag-filter", "batch", "send-kinds", "fifo", "delay-level", "retry-dlq", "broadcast",
		"restart", "err-topic", "err-secret",
	}
)

func appliesToClassic(scenario, client, layout string) bool {
	switch {
	case layout == restarts:
		// Behind a balancer, only a client that knows GO_AWAY repeats each kind of send that meets the stop of its proxy.
		// The suite pauses takes other classic clients through restarts.
		return client == clients.Classic && scenario != "steady" && slices.Contains(restartScenarios, scenario)
	case client == clients.Admin || scenario == "admin":
		return client == clients.Admin && scenario == "admin"
	case scenario == "pull":
		return strings.HasPrefix(client, "classic-go")
	case client == clients.ClassicCpp:
		return slices.Contains(cppScenarios, scenario)
	case client == clients.ClassicVIP:
		return slices.Contains(vipScenarios, scenario)
	case strings.HasPrefix(client, "classic-go") && slices.Contains(javaOnly, scenario):
		return false
	}
	return !slices.Contains(grpcOnly, scenario) && (client == clients.Classic || !slices.Contains(since5, scenario))
}

var goScenarios = []string{
	"send-receive", "push", "tag-filter", "sql-filter", "fifo", "fifo-retry", "delay-time", "recall", "tx-commit",
	"tx-check", "retry-dlq", "err-secret", "err-right",
}

// springScenarios has the scenarios of each Spring library.
var springScenarios = map[string][]string{
	clients.SpringBoot:   {"tag-filter", "fifo-retry", "delay-time", "tx-check", "request-reply"},
	clients.SpringBootV5: {"tag-filter", "fifo-retry", "delay-time", "tx-check"},
	clients.SpringStream: {"tag-filter", "fifo-retry", "delay-level"},
}

// applies reports whether a client runs a scenario in a layout.
func applies(scenario, client, layout string) bool {
	switch {
	case slices.Contains(relayLayouts, layout):
		return appliesBehindRelay(scenario, client)
	case slices.Contains(jobScenarios, scenario):
		return false
	case layout == failover || scenario == "failover":
		return layout == failover && scenario == "failover" && client == clients.ClassicCpp
	case springScenarios[client] != nil:
		return layout != restarts && slices.Contains(springScenarios[client], scenario)
	case slices.Contains(featureScenarios, scenario):
		return hasFeature(scenario, client, layout)
	case clients.IsClassic(client):
		return appliesToClassic(scenario, client, layout)
	case slices.Contains(classicOnly, scenario) || scenario == "admin":
		return false
	case client == clients.Rust:
		return layout != restarts && slices.Contains(append([]string{"send-receive", "tag-filter"}, rightsOnly...), scenario)
	case client == clients.Go && !slices.Contains(goScenarios, scenario):
		return false
	case layout == restarts:
		return slices.Contains(restartScenarios, scenario)
	case scenario == "tls": // the balancer of calls speaks plain text
		return layout == one && strings.HasPrefix(client, "java")
	}
	return scenario != "steady" || layout == one
}

// reasons say what each refusal of a scenario must mention.
var reasons = map[string]string{
	"err-topic": "40402|route|to be RUNNING",
	"err-name":  "40002|illegal characters|regex|is forbidden|route",
	"err-body":  "exceeds the threshold|CODE: 13",
	"err-delay": "40012|CODE: 13",
	"err-type":  "40014|type not match",

	"priority-type": "40014|type not match",
	// Classic clients and Python keep the reason of a refused route in their logs.
	"err-secret": "the secret is wrong|route",
	"err-right":  "tandemctl rights grant .*-consumer --action Pub",
}

var nextRefusal = regexp.MustCompile("; (system topic|consumer|by the server): ")

func rightReason(scenario, detail string) bool {
	reason := regexp.MustCompile(reasons[scenario])
	return !slices.ContainsFunc(nextRefusal.Split(detail, -1), func(s string) bool { return !reason.MatchString(s) })
}

// create makes the topics of a scenario in all broker groups, and its consumer group in the first.
func (s *site) create(ctx context.Context, scenario, name string) {
	if slices.Contains(featureScenarios, scenario) {
		s.createFeature(ctx, scenario, name)
		return
	}
	topics, kind, group := []string{name}, "NORMAL", &config.Group{Name: name}
	switch scenario {
	case "fifo", "fifo-retry", "job-fifo", "job-blocking-fifo":
		kind, group.ConsumeMessageOrderly = "FIFO", true
	case "delay-time", "recall", "err-delay":
		kind = "DELAY"
	case "tx-commit", "tx-rollback", "tx-check":
		kind = "TRANSACTION"
	case "three-topics":
		topics = append(topics, name+"-b", name+"-c")
	case "trace":
		if !s.traces {
			topics, s.traces = append(topics, traceTopic), true
		}
	case "retry-dlq":
		group.RetryMaxTimes = new(int32(2))
	case "err-topic", "err-name":
		topics = nil
	}
	must.Get(s.groups[0].Config.Groups().Create(ctx, group, nil))
	for _, g := range s.groups {
		for _, topic := range topics {
			must.Do(g.AddTopic(ctx, topic, kind))
		}
	}
}
