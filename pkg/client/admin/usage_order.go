package admin

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// UsageOrder sorts a list of usage by a figure, with the largest first, and then by name.
type UsageOrder[E any] struct {
	name   func(E) string
	figure func(E) float64 // It is nil for the order by name.
}

// Key returns a text that is unique, is not empty, and sorts as the entry does.
func (o UsageOrder[E]) Key(e E) string {
	if o.figure == nil {
		return "/" + o.name(e)
	}
	return fmt.Sprintf("%016x/%s", ^math.Float64bits(o.figure(e)), o.name(e)) // No figure is negative.
}

// Sort sorts a list.
func (o UsageOrder[E]) Sort(all []E) {
	type keyed struct {
		key   string
		entry E
	}
	sorted := make([]keyed, len(all))
	for i, e := range all {
		sorted[i] = keyed{o.Key(e), e}
	}
	slices.SortFunc(sorted, func(a, b keyed) int { return cmp.Compare(a.key, b.key) })
	for i, k := range sorted {
		all[i] = k.entry
	}
}

// TopicOrder returns the order by the name of a field, or by the topics' names for "".
func TopicOrder(field string) (UsageOrder[*adminv1.TopicUsage], error) {
	figure, err := figureOf(field, map[string]func(*adminv1.TopicUsage) float64{
		"stored_bytes": func(t *adminv1.TopicUsage) float64 { return float64(t.GetStoredBytes()) },
		"messages":     func(t *adminv1.TopicUsage) float64 { return float64(t.GetMessages()) },
	})
	return UsageOrder[*adminv1.TopicUsage]{(*adminv1.TopicUsage).GetTopic, figure}, err
}

// AccountOrder returns the order by the name of a rate, or by the accounts' names for "".
func AccountOrder(rate string) (UsageOrder[*clusterv1.AccountUsage], error) {
	return rateOrder(rate, (*clusterv1.AccountUsage).GetAccount)
}

// ClientOrder returns the order by the name of a rate, or by account and id for "".
func ClientOrder(rate string) (UsageOrder[*clusterv1.Client], error) {
	return rateOrder(rate, func(c *clusterv1.Client) string {
		return strings.Join([]string{c.GetAccount(), c.GetClientId(), c.GetAddress(), c.GetProxy(), c.GetProtocol()}, "\x00")
	})
}

func rateOrder[E interface{ GetRates() *clusterv1.Rates }](rate string, name func(E) string) (UsageOrder[E], error) {
	figure, err := figureOf(rate, map[string]func(E) float64{
		"sent_messages":     func(e E) float64 { return e.GetRates().GetSentMessages() },
		"sent_bytes":        func(e E) float64 { return e.GetRates().GetSentBytes() },
		"received_messages": func(e E) float64 { return e.GetRates().GetReceivedMessages() },
		"received_bytes":    func(e E) float64 { return e.GetRates().GetReceivedBytes() },
		"refusals":          func(e E) float64 { return e.GetRates().GetRefusals() },
	})
	return UsageOrder[E]{name, figure}, err
}

func figureOf[E any](field string, figures map[string]func(E) float64) (func(E) float64, error) {
	if field != "" && figures[field] == nil {
		known := strings.Join(slices.Sorted(maps.Keys(figures)), ", ")
		return nil, errdefs.Invalid("order_by", "%.64q is none of %s", field, known)
	}
	return figures[field], nil
}
