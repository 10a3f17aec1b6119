package registry

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// ImportOptions say what an import does with the existing entries.
type ImportOptions struct {
	// Replace replaces the table of topics or groups, and treats lower offsets as resets. Otherwise entries are added
	// or overwritten, and offsets only grow.
	Replace bool
	DryRun  bool // change nothing
}

// ImportResult counts entries: topics, groups, topic@group pairs, delay levels.
type ImportResult struct {
	Added, Updated, Removed, Unchanged int
	KeptHigherCount                    int // offsets that are lower in the imported table and were kept
}

// Import takes a table that an operator brings, such as RocketMQ's file. With Replace it completes a table that was
// broken.
func (r *Registry) Import(ctx context.Context, in *table.Table, o ImportOptions) (ImportResult, error) {
	var report table.MergeReport
	apply := func(own *table.Table) (next *table.Table, _ table.MergeReport, err error) {
		if o.Replace || in.Kind().IsOffsetTable() {
			// Without a version: an import is not a step of a Java master's history.
			b := table.NewBuilder(in.Kind())
			for e := range in.Ascend("") {
				e.Value = r.withInternalFields(own, e.Key, readOnlyIfRetiring(own, e.Value))
				if err := b.Add(e); err != nil {
					return nil, report, err
				}
			}
			if err := keepRetirementMarker(b, own, in); err != nil {
				return nil, report, err
			}
			next, report, err = table.FollowJava(own, b.Table(entry.Version{}, table.FormFull, in.UnknownFields()),
				table.FollowJavaOptions{TakeLowerOffsets: o.Replace}, r.nowMS())
			return next, report, err
		}
		next, report, err = r.upsertImportedConfigs(own, in)
		return next, report, err
	}
	var err error
	switch {
	case o.DryRun:
		_, _, err = apply(r.Snapshot(in.Kind()))
	case in.Kind() == entry.ConsumerOffsets:
		if err := r.FlushCommits(ctx); err != nil {
			return ImportResult{}, err
		}
		fallthrough
	default:
		_, err = r.mergeAndSave(ctx, in.Kind(), func(*table.Table) bool { return o.Replace && in.Len() > 0 }, apply)
	}
	if err != nil {
		return ImportResult{}, err
	}
	out := ImportResult{Added: report.Added, Updated: report.Updated, Removed: report.Removed, Unchanged: in.Len() - report.Added - report.Updated}
	if !o.Replace {
		out.KeptHigherCount = report.LowerJavaOffsetCount
	}
	return out, nil
}

// upsertImportedConfigs adds or overwrites each entry of an imported table of topics or groups. It adds forbidden
// topics, and removes none.
func (r *Registry) upsertImportedConfigs(own, in *table.Table) (*table.Table, table.MergeReport, error) {
	var report table.MergeReport
	e := own.Edit(r.epoch.Load(), r.nowMS())
	forbid := map[string][]string{}
	for _, group := range in.GroupsWithForbiddenTopics() {
		topics := slices.DeleteFunc(in.ForbiddenTopics(group), func(t string) bool { return own.ForbidsRead(group, t) })
		if len(topics) > 0 {
			forbid[group] = append(topics, own.ForbiddenTopics(group)...)
		}
	}
	if err := e.SetForbiddenTopics(forbid); err != nil {
		return nil, report, err
	}
	for x := range in.Ascend("") {
		x.Value = r.withInternalFields(own, x.Key, readOnlyIfRetiring(own, x.Value))
		old, had := own.Get(x.Key)
		switch {
		case !had:
			report.Added++
		case !old.Value.Equal(x.Value), forbid[x.Key] != nil:
			report.Updated++
		}
		if err := e.Put(x.Value); err != nil {
			return nil, report, err
		}
	}
	next, _ := e.Finish()
	return next, report, nil
}
