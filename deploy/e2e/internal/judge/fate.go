package judge

import (
	"fmt"
	"time"
)

// Promise is what the producer of a message may rely on.
type Promise uint8

const (
	// MayBeStored is for a send with an unknown outcome, and for a message whose loss the manual allows.
	MayBeStored Promise = iota
	// MustBeStored is for a confirmed send or a committed transaction.
	MustBeStored
	// NotStored is for a send that was refused, and for a message that no producer has sent.
	NotStored
	// Withdrawn is for a transaction without a commit, and for a recalled message.
	Withdrawn
)

// PromiseIf returns MustBeStored for a confirmed message, and else MayBeStored.
func PromiseIf(confirmed bool) Promise {
	if confirmed {
		return MustBeStored
	}
	return MayBeStored
}

// Fate is what has become of one message. A harness fills in what it can observe; a field that is zero breaks no rule.
// It keeps no state, so a run with millions of messages can keep them in a compact form of its own.
type Fate struct {
	Promise Promise
	// Copies is how often the message is stored. ExtraCopies is how many copies beyond the first one are allowed.
	Copies, ExtraCopies int
	// Elsewhere says that it is stored at another place than its confirmation has named.
	Elsewhere bool
	// Due is the time of a delayed message, and Appeared is when it was first stored in its queue or consumed.
	Due, Appeared time.Time
	// Owed says that a consumer group must consume it.
	Owed bool
	// Consumed is how often that group has consumed it, and MostConsumed the limit for that; 0: there is no limit.
	Consumed, MostConsumed int
}

// Judge returns the rules that the message breaks. Each text begins with the description that format and args give.
func (f Fate) Judge(format string, args ...any) (all []Finding) {
	report := func(c Check, reason string, figures ...any) {
		all = append(all, Findingf(c, "%s %s", fmt.Sprintf(format, args...), fmt.Sprintf(reason, figures...)))
	}
	switch exists := f.Copies > 0 || f.Consumed > 0; {
	case f.Promise == MustBeStored && f.Copies == 0:
		report(Lost, "is lost")
	case f.Promise == NotStored && exists:
		report(Phantom, "exists, although it was refused or never sent")
	case f.Promise == Withdrawn && exists:
		report(Uncommitted, "is delivered, although it was recalled or not committed")
	case f.Owed && f.Consumed == 0:
		report(Skipped, "was not consumed")
	}
	if f.Copies-1 > f.ExtraCopies {
		report(StoredTwice, "is stored %d times, and the limit is %d", f.Copies, f.ExtraCopies+1)
	}
	if f.Promise == MustBeStored && f.Copies > 0 && f.Elsewhere {
		report(Misplaced, "is not where its confirmation said")
	}
	if !f.Appeared.IsZero() && f.Appeared.Before(f.Due) {
		report(Early, "is delivered %v before its time", f.Due.Sub(f.Appeared))
	}
	if f.MostConsumed > 0 && f.Consumed > f.MostConsumed {
		report(Repeated, "was consumed %d times, and the limit is %d", f.Consumed, f.MostConsumed)
	}
	return all
}
