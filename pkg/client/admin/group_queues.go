package admin

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// queues finds the messages that hold a consumer group up.
func (e *examination) queues() {
	for _, q := range e.served() {
		if q.Oldest == nil {
			continue
		}
		stalled, blocked := age(e.At, q.Stalled), e.blocks(q)
		switch {
		case blocked:
			e.blocked(q)
		case poisonous(q.Oldest):
			e.poison(q.Oldest, q.subject(q.Oldest), e.place(q))
		case q.Oldest.State == StateHeld && stalled >= heldAfter:
			e.addAbout(q.subject(q.Oldest), FindingHeld,
				fmt.Sprintf("message %s in %s has been unfinished for %s: %s", shownID(q.Oldest.ID),
					e.place(q), human.Duration(stalled), e.doing(q.Oldest)),
				"check whether that member hangs, or forgets to acknowledge; later messages do not wait for this one")
		}
		if q.MostFailed != nil && poisonous(q.MostFailed) && !blocked {
			e.poison(q.MostFailed, q.subject(q.MostFailed), e.place(q))
		}
	}
	for _, p := range e.parts {
		for _, u := range p.Value.delayed {
			if poisonous(&u) {
				topic := rocketmq.RetryPrefix + e.Group
				e.poison(&u, FindingSubject{Broker: p.Broker, Topic: topic, MessageID: u.ID}, topic)
			}
		}
	}
}

// retries names the messages that classic consumers have failed on, and that wait for their delay.
func (e *examination) retries() {
	var next time.Time
	var oldest *Unfinished
	for _, p := range e.parts {
		r := p.Value.retries
		if r.GetUnknown() {
			e.noteAbout(FindingSubject{Broker: p.Broker}, FindingRetries,
				"in "+p.Broker+", "+errRetriesUnknown.Msg, errRetriesUnknown.Remedy)
		}
		if u := oldestRetry(r); r.GetMessages() > 0 && (oldest == nil || u.Stored.Before(oldest.Stored)) {
			oldest = u
		}
		next = earlier(next, timeOf(r.GetNextDue()))
	}
	if oldest == nil {
		return
	}
	text := "1 retry waits for its delay"
	if e.WaitingRetries > 1 {
		text = fmt.Sprintf("%d retries wait for their delay", e.WaitingRetries)
	}
	due := "is due"
	if next.After(e.At) {
		due = "comes in " + human.Duration(next.Sub(e.At))
	}
	e.addAbout(FindingSubject{MessageID: oldest.ID}, FindingRetries,
		fmt.Sprintf("%s after a consumer has failed; the next one %s. The oldest is message %s, with %s",
			text, due, shownID(oldest.ID), human.Plural(int(oldest.Failures), "failure")),
		look(oldest)+", and fix the consumer. Retries come by themselves; after the last one a message is a dead letter")
}

// behind names an old lag. Retries that wait for their delay are none: more members would not get them sooner.
func (e *examination) behind() {
	var oldest time.Time
	for _, q := range e.served() {
		if q.Oldest != nil && q.queued() > 0 {
			oldest = earlier(oldest, q.Oldest.Stored)
		}
	}
	if waited := age(e.At, oldest); waited >= behindAfter {
		e.add(FindingBehind, fmt.Sprintf("the oldest of %s has waited %s, and no single message is known to be the cause",
			messages(e.Lag-e.WaitingRetries), human.Duration(waited)),
			"describe it again: if the oldest message stays, its consumer hangs; if the lag grows, add members or queues")
	}
}

func poisonous(u *Unfinished) bool {
	return u.Failures >= poisonFailures || u.Attempts > poisonFailures
}

// blocks reports whether later messages wait for the oldest one of a queue, and for longer than it should take.
func (e *examination) blocks(q GroupQueue) bool {
	switch u, stalled := q.Oldest, age(e.At, q.Stalled); {
	case !q.Ordered || q.queued() < 2:
		return false
	case q.locked:
		return stalled >= lockedAfter
	case u.State == StateDue && e.MemberCount == 0 && u.Failures == 0: // any member would go on
		return false
	default:
		return u.Failures > 0 || u.Attempts > 1 || stalled >= blockedAfter
	}
}

// subject names one of the queue's messages.
func (q *GroupQueue) subject(u *Unfinished) FindingSubject {
	return FindingSubject{
		Broker: q.Broker, Topic: q.Topic, LiteTopic: q.LiteTopic, QueueID: q.QueueID, HasQueue: q.LiteTopic == "",
		MessageID: u.ID, ClientID: u.Holder,
	}
}

func (e *examination) place(q GroupQueue) string {
	place := fmt.Sprintf("queue %d of %s", q.QueueID, q.Topic)
	if q.LiteTopic != "" {
		place = "lite topic " + shownID(q.LiteTopic) + " of " + q.Topic
	}
	if len(e.parts) > 1 {
		place += " in " + q.Broker
	}
	return place
}

func (e *examination) blocked(q GroupQueue) {
	u, since := q.Oldest, ""
	if stalled := age(e.At, q.Stalled); stalled >= time.Second {
		since = " for " + human.Duration(stalled)
	}
	doing := e.doing(u)
	if q.locked {
		doing = fmt.Sprintf("the classic consumer %q has the queue, and does not get past it", u.Holder)
	}
	skip := e.resetCommand(q, strconv.FormatInt(u.QueueOffset+1, 10))
	e.addAbout(q.subject(u), FindingBlocked,
		fmt.Sprintf("the ordered %s is stuck at message %s%s, with %s behind it: %s",
			e.place(q), shownID(u.ID), since, messages(q.queued()-1), doing),
		look(u)+", and fix or restart the consumer; or skip it for good: `tandemctl "+skip+"`")
}

func (e *examination) poison(u *Unfinished, subject FindingSubject, place string) {
	if u.ID != "" && e.poisoned[u.ID] { // a classic consumer commits a retry seconds after it has sent it back
		return
	}
	e.poisoned[u.ID] = true
	end := "It becomes a dead letter after the group's last attempt"
	if u.MaxAttempts > 0 {
		end = fmt.Sprintf("It becomes a dead letter after %d failures", u.MaxAttempts)
	} else if u.Holder != "" {
		end = "The group has no limit of attempts (--retry-max-times), so it comes again for ever"
	}
	e.addAbout(subject, FindingPoison,
		fmt.Sprintf("message %s in %s fails again and again: %s", shownID(u.ID), place, e.doing(u)),
		look(u)+", and fix the consumer. "+end)
}

func look(u *Unfinished) string { return "look at it with `tandemctl get --id " + shownID(u.ID) + "`" }

// doing says what has been done with a message, and what is next.
func (e *examination) doing(u *Unfinished) string {
	text := human.Plural(int(u.Attempts), "attempt") + " so far"
	switch {
	case u.State == StateHeld:
		text += fmt.Sprintf(", %s has it and has not acknowledged it", memberWords(u.Holder))
	case u.State == StateMoving:
		text += ", its copy for the dead letters or the retry topic waits for a slave"
	case u.Holder != "":
		text += ", the last by " + memberWords(u.Holder)
	}
	if next := u.NextDelivery(e.At); next != "" {
		text += "; it comes again " + next
	}
	return text
}

func memberWords(id string) string {
	if id == "" {
		return "a member"
	}
	return "the member " + strconv.Quote(id)
}

// shownID returns an id as it can be pasted into a shell. Producers choose it, and may put anything there.
func shownID(id string) string {
	for _, c := range id {
		if !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune("-_.", c) {
			return shellQuoted(id)
		}
	}
	return cmp.Or(id, "ID")
}

func shellQuoted(s string) string {
	printable := strings.Map(func(c rune) rune {
		if !strconv.IsPrint(c) {
			return '?'
		}
		return c
	}, s)
	return "'" + strings.ReplaceAll(printable, "'", `'\''`) + "'"
}
