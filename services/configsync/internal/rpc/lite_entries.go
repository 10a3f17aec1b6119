package rpc

import (
	"context"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// isLite reports whether a config is a parent of lite topics, or a lite group.
func isLite(config any) bool {
	switch c := config.(type) {
	case *topicConfig:
		return rocketmq.TopicType(c.Attributes) == rocketmq.TypeLite
	case *groupConfig:
		return c.Attributes[rocketmq.AttributeLiteParent] != ""
	}
	return false
}

// HasLiteEntries reports whether the tables have a parent of lite topics, or a lite group.
func HasLiteEntries(snapshot func(entry.Kind) *table.Table) bool {
	for _, kind := range []entry.Kind{entry.Topics, entry.Groups} {
		for e := range snapshot(kind).Ascend("") {
			if isLite(e.Value) {
				return true
			}
		}
	}
	return false
}

// checkLiteGate asks LiteGate if a change makes an entry a lite one. An entry that is one already stays changeable.
func (s *entryService[C, M]) checkLiteGate(ctx context.Context, old table.Entry, next C) error {
	if s.LiteGate == nil || !isLite(next) || isLite(old.Value) {
		return nil
	}
	if _, _, err := s.role.LeadingEpoch(); err != nil { // the caller goes on to the leader
		return err
	}
	return s.LiteGate(ctx)
}

// checkLiteGate asks LiteGate if an import makes an entry a lite one. An import that repairs a table is not held up.
func (s *Admin) checkLiteGate(ctx context.Context, imported []*table.Table) error {
	if s.LiteGate == nil || s.needsRepair() {
		return nil
	}
	for _, t := range imported {
		for e := range t.Ascend("") {
			if !isLite(e.Value) {
				continue
			}
			if old, _ := s.tables.Snapshot(t.Kind()).Get(e.Key); !isLite(old.Value) {
				return s.LiteGate(ctx)
			}
		}
	}
	return nil
}
