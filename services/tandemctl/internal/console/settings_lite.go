package console

import (
	"cmp"
	"strconv"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// This file has the settings for lite topics and priorities. Pages show them only where they have an effect.

func expirySetting() setting[*config.Topic] {
	return setting[*config.Topic]{
		field: field{
			Name: "expiry", Label: "Lite topics expire", Value: operation.Never, Hint: "For the type LITE. A lite topic " +
				"that is read to its end is deleted after this time without messages. Write `never`, or `15m` to `30d`.",
		},
		column: "attributes", attribute: rocketmq.AttributeLiteExpiration, get: operation.LiteExpiryText,
		matters: func(t *config.Topic) bool { return rocketmq.TopicType(t.GetAttributes()) == rocketmq.TypeLite },
		set: func(t *config.Topic, f form) (err error) {
			text := cmp.Or(f.get("expiry"), operation.Never)
			if text == operation.Never {
				return nil
			}
			if f.get("type") != rocketmq.TypeLite {
				return errdefs.Invalid("expiry", "needs a topic of the type LITE").
					WithRemedy("choose that type, or write `never`")
			}
			t.Attributes[rocketmq.AttributeLiteExpiration], err = operation.ParseLiteExpiry("expiry", text)
			return err
		},
	}
}

func isLiteGroup(g *config.Group) bool { return g.GetAttributes()[rocketmq.AttributeLiteParent] != "" }

func parentSetting() setting[*config.Group] {
	return setting[*config.Group]{
		field: field{Name: "parent", Label: "Parent topic", Hint: "Name a topic of the type LITE to make this a lite " +
			"group, whose members subscribe to lite topics. Leave it empty for an ordinary consumer group."},
		column: "attributes", attribute: rocketmq.AttributeLiteParent, matters: isLiteGroup,
		get: func(g *config.Group) string { return g.GetAttributes()[rocketmq.AttributeLiteParent] },
		set: func(g *config.Group, f form) error {
			parent := f.get("parent")
			if parent == "" {
				return nil
			}
			if !rocketmq.CanBeLiteParent(parent) {
				return errdefs.Invalid("parent", "cannot be %.64q", parent).WithRemedy("name a topic of the type LITE")
			}
			g.Attributes[rocketmq.AttributeLiteParent] = parent
			return nil
		},
	}
}

func modelSetting() setting[*config.Group] {
	const shared, exclusive, wildcard = "shared", "exclusive", "wildcard"
	return setting[*config.Group]{
		field: field{Name: "model", Label: "A lite topic goes to", Value: shared, Options: []option{
			{shared, "its subscribers"}, {exclusive, "only its latest subscriber"}, {wildcard, "any member"},
		}, Hint: "This holds for a lite group."},
		column: "attributes", attribute: rocketmq.AttributeLiteModel + "," + rocketmq.AttributeLiteWildcard,
		matters: isLiteGroup,
		get: func(g *config.Group) string {
			switch lite := rocketmq.LiteGroupOf(g.GetAttributes()); {
			case lite.Wildcard:
				return wildcard
			case lite.Exclusive:
				return exclusive
			}
			return shared
		},
		set: func(g *config.Group, f form) error {
			text, err := f.choice("model")
			switch {
			case err != nil || text == shared:
			case f.get("parent") == "":
				err = errdefs.Invalid("parent", "is empty").WithRemedy("name one, as only a lite group has lite topics")
			case text == exclusive:
				g.Attributes[rocketmq.AttributeLiteModel] = rocketmq.LiteExclusive
			default:
				g.Attributes[rocketmq.AttributeLiteWildcard] = "true"
			}
			return err
		},
	}
}

func factorSetting() setting[*config.Group] {
	return setting[*config.Group]{
		field: field{
			Name: "factor", Label: "Priority factor", Value: strconv.Itoa(rocketmq.MaxPriorityFactor),
			Hint: "In a topic of the type PRIORITY, this percentage of the receives takes the most urgent messages first.",
		},
		column: "attributes", attribute: rocketmq.AttributePriorityFactor,
		matters: func(g *config.Group) bool { return g.GetAttributes()[rocketmq.AttributePriorityFactor] != "" },
		get:     func(g *config.Group) string { return strconv.Itoa(rocketmq.PriorityFactor(g.GetAttributes())) },
		set: func(g *config.Group, f form) error {
			n, err := f.number("factor", 0, rocketmq.MaxPriorityFactor)
			if n != rocketmq.MaxPriorityFactor {
				g.Attributes[rocketmq.AttributePriorityFactor] = strconv.Itoa(int(n))
			}
			return err
		},
	}
}
