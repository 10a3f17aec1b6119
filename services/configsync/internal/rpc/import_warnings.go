package rpc

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	maxImportWarnings = 100
	// boundsTimeout is how long an import waits for the storage to list its queues.
	boundsTimeout = 3 * time.Second
	// unlistedPrefix begins the names of light queues and lite topics, which that list leaves out.
	unlistedPrefix = "%LMQ%"
)

// importWarnings names the values of a table that only an import accepts, because RocketMQ's files may have them.
func (s *Admin) importWarnings(ctx context.Context, t *table.Table) (warnings []string) {
	count := 0
	for e := range t.Ascend("") {
		for _, err := range s.refusalsAtCreation(ctx, e) {
			refusal := errdefs.As(err)
			if refusal == nil {
				continue
			}
			if count++; count <= maxImportWarnings {
				warnings = append(warnings, fmt.Sprintf("%s: %.200q: %s: %s; %s",
					t.Kind().FileName(), e.Key, refusal.Field, refusal.Msg, cmp.Or(refusal.Remedy, "correct it")))
			}
		}
	}
	if count > maxImportWarnings {
		warnings = append(warnings, fmt.Sprintf("%s: %d further values", t.Kind().FileName(), count-maxImportWarnings))
	}
	return append(warnings, s.warnOfOffsetsBeyondEnds(ctx, t)...)
}

// warnOfOffsetsBeyondEnds finds the offsets of another log, with which their groups would skip the next messages.
func (s *Admin) warnOfOffsetsBeyondEnds(ctx context.Context, t *table.Table) []string {
	if t.Kind() != entry.ConsumerOffsets || s.ListBounds == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
	defer cancel()
	bounds, err := s.ListBounds(ctx, "", 0)
	if err != nil { // The import has its effect without a storage too.
		return nil
	}
	count, first := 0, ""
	for key, offsets := range t.ScanGroupOffsets("") {
		topic, _, _ := strings.Cut(key, "@")
		for q := range offsets.All() {
			end, err := bounds.KnownMax(topic, q.Queue)
			if err != nil || q.Offset <= end || strings.HasPrefix(topic, unlistedPrefix) {
				continue
			}
			if count++; count == 1 {
				first = fmt.Sprintf("%.200q has %d in queue %d, which ends at %d", key, q.Offset, q.Queue, end)
			}
		}
	}
	if count == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: offsets beyond the ends of their queues: %d; %s; such a group skips the next "+
		"messages, so leave this file out, or use `tandemctl offset reset`", t.Kind().FileName(), count, first)}
}

// refusalsAtCreation checks each value of an entry by itself, so that one refusal hides no other. Some results are nil.
func (s *Admin) refusalsAtCreation(ctx context.Context, e table.Entry) []error {
	switch config := e.Value.(type) {
	case *entry.TopicConfig:
		check := func(set func(*entry.TopicConfig)) error {
			valid := &entry.TopicConfig{Name: "valid", ReadQueues: 1, WriteQueues: 1, FilterType: entry.SingleTag}
			set(valid)
			return valid.Validate(cmp.Or(s.MaxTopicQueues, entry.MaxQueues))
		}
		refusals := []error{
			entry.ValidateTopicName(config.Name),
			check(func(t *entry.TopicConfig) { t.ReadQueues = config.ReadQueues }),
			check(func(t *entry.TopicConfig) { t.WriteQueues = config.WriteQueues }),
			check(func(t *entry.TopicConfig) { t.Perm = config.Perm }),
		}
		if retention := retentionOf(config.Name, config); retention != 0 && s.CheckRetention != nil {
			refusals = append(refusals, s.CheckRetention(ctx, retention))
		}
		return append(refusals, attributeRefusals(config.Attributes, allowedTopicAttributes(config.Name))...)
	case *entry.GroupConfig:
		return append(attributeRefusals(config.Attributes, rocketmq.GroupAttributes()), config.Validate())
	}
	return nil
}

func attributeRefusals(attributes map[string]string, known rocketmq.Attributes) (refusals []error) {
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		refusals = append(refusals, checkAttribute(name, attributes[name], known))
	}
	return refusals
}
