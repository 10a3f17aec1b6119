package run

import (
	"context"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// featureScenarios play priority messages and lite topics.
var featureScenarios = []string{
	"priority-retry", "priority-order", "priority-overtake", "priority-push", "priority-factor", "priority-type",
	"priority-stored", "lite-push", "lite-shared", "lite-groups", "lite-exclusive", "lite-rewind", "lite-offsets",
	"lite-dead-letter", "lite-wildcard", "lite-many", "lite-refusals", "lite-suspend", "lite-simple", "lite-stored",
}

// hasFeature reports whether a client runs one of featureScenarios in a layout.
func hasFeature(scenario, client, layout string) bool {
	among := func(names ...string) bool { return slices.Contains(names, scenario) }
	switch {
	case layout == restarts:
		return false
	case among("priority-stored", "lite-stored"):
		return client == clients.Classic || client == clients.ClassicOld
	case layout == brokers && among("priority-retry", "priority-order", "priority-overtake", "priority-push"):
		return false // priorities have no order between broker groups
	}
	switch client {
	case clients.JavaNew:
		return layout != brokers || !among("lite-simple") // this consumer reads from the first broker group only
	case clients.Java:
		return !among("lite-suspend", "lite-simple")
	case clients.Python:
		return among("priority-order", "lite-push", "lite-dead-letter", "lite-simple")
	case clients.Node:
		return among("priority-order", "lite-push", "lite-exclusive", "lite-offsets", "lite-suspend")
	case clients.Go:
		return among("priority-order", "lite-push", "lite-suspend")
	}
	return false
}

// featureGroups returns the consumer groups of one of featureScenarios.
func featureGroups(scenario, name string) []*config.Group {
	lite := func(group string, attributes map[string]string) *config.Group {
		attributes["lite.bind.topic"] = name
		return &config.Group{
			Name: group, ConsumeMessageOrderly: true, RetryMaxTimes: new(int32(1)), Attributes: attributes,
		}
	}
	attributes := map[string]string{}
	switch scenario {
	case "priority-factor":
		attributes["priority.factor"] = "0"
	case "priority-overtake":
		return []*config.Group{{Name: name}, {Name: name + "-2"}}
	case "lite-groups":
		return []*config.Group{lite(name, attributes), lite(name+"-2", attributes), {Name: name + "-plain"}}
	case "lite-exclusive":
		attributes["lite.sub.model"] = "Exclusive"
	case "lite-rewind":
		attributes["lite.sub.model"], attributes["lite.sub.reset.offset.exclusive"] = "Exclusive", "true"
	case "lite-wildcard":
		attributes["lite.sub.wildcard"] = "true"
	case "lite-refusals":
		attributes["lite.sub.client.quota"] = "2"
		return []*config.Group{lite(name, attributes), {Name: name + "-plain"}}
	}
	if strings.HasPrefix(scenario, "priority-") || scenario == "lite-stored" {
		return []*config.Group{{Name: name, Attributes: attributes}}
	}
	return []*config.Group{lite(name, attributes)}
}

// createFeature makes the topics and the groups of one of featureScenarios, in all broker groups.
func (s *site) createFeature(ctx context.Context, scenario, name string) {
	kind, _, _ := strings.Cut(strings.ToUpper(scenario), "-")
	for _, g := range s.groups {
		must.Do(g.AddTopic(ctx, name, kind))
		switch scenario {
		case "priority-type":
			must.Do(g.AddTopic(ctx, name+"-normal", "NORMAL"))
		case "lite-refusals":
			must.Do(g.AddTopic(ctx, name+"-2", kind))
		}
		for _, group := range featureGroups(scenario, name) {
			must.Get(g.Config.Groups().Create(ctx, group, nil))
		}
	}
}
