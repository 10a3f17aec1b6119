package offset

import (
	"cmp"
	"iter"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// This file puts the groups that are in use before the abandoned ones, of which there may be a hundred thousand.

// knowsActivities reports whether this node's coordinator leads, and so knows when groups were used.
func (s *Service) knowsActivities() bool {
	_, known := s.Coordinator.GroupActivity("")
	return known
}

// rankOf returns the rank of a group's activity.
func (s *Service) rankOf(group string) int64 {
	a, _ := s.Coordinator.GroupActivity(group)
	return a.Rank()
}

// readers returns the offsets of the groups and topics that can have lag.
func (r *lagRowBuilder) readers(chosen func(group string) bool) iter.Seq2[string, *entry.Offsets] {
	s := r.service
	return func(yield func(string, *entry.Offsets) bool) {
		for at, offsets := range s.offsetsWithRetryTopics("", "", r.liteRows.offsetKeys("")) {
			topic, group, _ := entry.SplitOffsetKey(at)
			isReader := chosen(group) && (r.liteRows.isGroupBound(topic, group) ||
				(offsets.HasAnyOffset() || isClassicRetryTopic(topic, group)) &&
					!s.isGroupOrTopicDeleted(group, topic, offsets))
			if isReader && !yield(at, offsets) {
				return
			}
		}
	}
}

// chooseGroups limits the rows to the groups that are in use, and to the idle ones that were used last. It does nothing
// if maxIdle is not positive, or if the node does not know when groups were used.
func (r *lagRowBuilder) chooseGroups(maxIdle int) {
	s := r.service
	if maxIdle <= 0 || !s.knowsActivities() {
		return
	}
	type candidate struct {
		name string
		rank int64
	}
	order := func(a, b candidate) int { return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(a.name, b.name)) }
	var best []candidate
	var current, worst candidate // worst is the last of a full list
	trim := func() {
		slices.SortFunc(best, order)
		if best = slices.Compact(best); len(best) >= maxIdle {
			best, worst = best[:maxIdle], best[maxIdle-1]
		}
	}
	for range r.readers(func(group string) bool {
		current = candidate{group, s.rankOf(group)}
		return current.rank < groupmeta.RankInUse && (worst.name == "" || order(current, worst) < 0)
	}) {
		if best = append(best, current); len(best)/2 >= maxIdle {
			trim()
		}
	}
	trim()
	r.chosenIdleGroups = make(map[string]bool, len(best))
	for _, c := range best {
		r.chosenIdleGroups[c.name] = true
	}
}

// isChosen reports whether chooseGroups has left a group in.
func (r *lagRowBuilder) isChosen(group string) bool {
	return r.chosenIdleGroups == nil || r.chosenIdleGroups[group] || r.service.rankOf(group) >= groupmeta.RankInUse
}

// withActivity adds a group's activity to its rows if the groups were chosen by it.
func (r *lagRowBuilder) withActivity(group string, rows []*configsyncv1.Lag) []*configsyncv1.Lag {
	if r.chosenIdleGroups != nil {
		a, _ := r.service.Coordinator.GroupActivity(group)
		activity := a.Proto()
		for _, row := range rows {
			row.Activity = activity
		}
	}
	return rows
}

// idleSeries is how many series are kept for idle groups, so that an alert fires for consumers that have all stopped.
const idleSeries = maxMetricSeries / 10

// chooseSeries returns the items that get a series, and changes the order of all. The groups in use come first, and
// those with members before the others. Idle groups follow, the last used first. weigh says what else counts, with the
// most important number first; an idle group whose numbers are all 0 comes last.
func chooseSeries[T any](all []T, weigh func(T) (rank int64, weights [2]int64)) []T {
	if len(all) <= maxMetricSeries {
		return all
	}
	rankOf := func(x T) int64 {
		rank, weights := weigh(x)
		if rank < groupmeta.RankInUse && weights == [2]int64{} {
			return -1
		}
		return rank
	}
	slices.SortStableFunc(all, func(a, b T) int {
		_, x := weigh(a)
		_, y := weigh(b)
		return cmp.Or(cmp.Compare(rankOf(b), rankOf(a)), slices.Compare(y[:], x[:]))
	})
	var live, reserved int
	for _, x := range all {
		if rank := rankOf(x); rank >= groupmeta.RankInUse {
			live++
		} else if rank >= 0 && reserved < idleSeries {
			reserved++
		}
	}
	if live+reserved <= maxMetricSeries {
		return all[:maxMetricSeries]
	}
	return slices.Concat(all[:maxMetricSeries-reserved], all[live:live+reserved])
}
