package cli

import (
	"context"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// sayWhatIsLeftOut ends a command about chosen dead letters. It says if none was chosen, and names those that only the
// archive has. The commands leave them out, because the record of their resends has left the disk too.
func (a *app) sayWhatIsLeftOut(ctx context.Context, api deadLetterAPI, q admin.DeadLetterQuery, noneChosen bool) {
	counts, err := api.count(ctx, q.Group)
	var archived int64
	for _, n := range counts {
		archived += n.Value.Archived
	}
	var where string
	if archived > 0 || err != nil {
		where = " on the nodes' disks"
	}
	switch {
	case !noneChosen:
	case len(q.IDs) > 0 || !q.Since.IsZero() || !q.Until.IsZero() || q.Waiting:
		say(a.errOut, "no dead letter of the group "+q.Group+where+" matches")
	default:
		say(a.errOut, "the group "+q.Group+" has no dead letters"+where)
	}
	if archived > 0 {
		sayf(a.errOut, "the archive has %s of the group, which this command leaves out\n",
			human.Plural(int(archived), "older dead letter"))
		a.advise("read them with `tandemctl get --topic " + rocketmq.DeadLetterPrefix + q.Group + " --max " +
			itoa(archived) + "`")
	}
}
