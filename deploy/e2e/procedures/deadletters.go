package procedures

import (
	"context"
	"regexp"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// This file has the events and checks of dead letters that only the archive has.

// deadLetters returns the messages that the consumer group shipping rejects. Only the last one stays on the disks.
func deadLetters() []string { return []string{"invoice-dead-0", "invoice-dead-1", "invoice-dead-2"} }

// deadLetterCounts matches the row of one waiting, no resent, and two archived dead letters.
var deadLetterCounts = regexp.MustCompile(`shipping +1 +0 +2\b`)

func archiveDeadLetters(ctx context.Context, s *site) {
	must.Get(s.tandemctl(ctx, "topic create parcels --queues 1"))
	must.Get(s.tandemctl(ctx, "group create shipping"))
	for i, body := range deadLetters() {
		if i == len(deadLetters())-1 {
			s.outrunDisks(ctx)
		}
		must.Get(s.tandemctl(ctx, "put --topic parcels "+body))
		s.succeed(ctx, "consume --topic parcels --group shipping --reject --attempts 1 --max 1")
		s.eventually(ctx, "the dead letter "+body, func(ctx context.Context) {
			list := must.Get(s.tandemctl(ctx, "dlq list --group shipping"))
			must.Hold(strings.Contains(list, body), "the dead letters are\n%s", list)
		})
	}
}

// hasReadDeadLetters demands that the page's commands have counted and read all, and that a list says what it omits.
func hasReadDeadLetters(ctx context.Context, s *site) {
	must.Hold(deadLetterCounts.MatchString(s.printed), "the counts of dead letters are wrong:\n%s", s.printed)
	demandInvoices(s.printed, deadLetters())
	list := must.Get(s.tandemctl(ctx, "dlq list --group shipping"))
	demandInvoices(list, deadLetters()[2:])
	must.Hold(strings.Contains(list, "the archive has 2 older dead letters"), "the list seems complete:\n%s", list)
}
