package app

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/ledger/internal/check"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

const recoverArgs = "[-dry-run] [-yes] [-use-peers] [FOLDER...]"

const recoverUsage = `usage: ledger [flags] recover ` + recoverArgs + `

Makes a new group from the folder of one stopped node (storePath), after a majority has lost its disks or its votes.
Entries that only other members had are lost, acknowledged ones too. The new group has the members of peers.
If the members have ever changed, peers must list the last ones that the folder knows, unless -use-peers is given.

  1. Stop all members. Run this with -dry-run, and name the folders of the others, or copies of them. It says which
     has most, and what a recovery gives up. Without FOLDER it shows only what this folder holds.
  2. Run it for the folder that has most. It asks first, unless -yes is given, and refuses if a FOLDER has more.
  3. Start all members with no bootstrap, the others on empty folders. Keep their old folders until the new group
     serves and has all that you need.

Exit code: 0 done, or shown; 1 the folder is damaged; 2 the command line is wrong, or the folder holds no ledger;
3 refused, or not confirmed.
`

const recoverWarning = `
The new group keeps all these entries, committed or not, and has the members %s.
Entries that only other members had are lost, acknowledged ones too.
Keep the folders of all other old members, but start no node on them: a majority could elect a leader of the old log.
`

// Errors of `ledger recover`. No new group was made.
var (
	errNothingToKeep = errdefs.New(errdefs.FailedPrecondition, "NOTHING_TO_RECOVER", "the folder has never held an entry").
				WithRemedy("recover from another member's folder; a brand-new group begins with bootstrap")
	errMemberRuns = errdefs.New(errdefs.FailedPrecondition, "MEMBER_RUNNING", "a member of the old group still runs").
			WithRemedy("a group that still has a majority needs no recovery; else stop all members first")
	errPeersOutdated = errdefs.New(errdefs.FailedPrecondition, "PEERS_OUTDATED",
		"the members of the group have changed, and `peers` does not list them")
	errNotConfirmed = errdefs.New(errdefs.Aborted, "NOT_CONFIRMED", "not confirmed, no new group was made").
			WithRemedy("-yes answers yes")
)

// recoverCommand is `ledger recover`. Like bootstrap it is no flag of the service, which could stay in a start script.
func recoverCommand() service.Command[Config] {
	return service.Command[Config]{
		Name: "recover", Args: recoverArgs,
		Summary: "Makes a new ledger group from the data directory of one stopped member, after a majority was " +
			"lost. Each FOLDER is the directory of another member to compare with. It asks first, unless -yes is " +
			"given. With -dry-run it only shows what would be lost. After a change of the members it refuses " +
			"a setting peers that does not list them, unless -use-peers is given.",
		Run: func(ctx context.Context, c *Config, args []string, out io.Writer) error {
			r := &recovery{fs: vfs.OS(), cfg: c, in: os.Stdin, out: out}
			return r.run(ctx, args)
		},
	}
}

// recovery is one run of `ledger recover`.
type recovery struct {
	fs  vfs.FS
	cfg *Config
	in  io.Reader
	out io.Writer

	dryRun, yes, usePeers bool
}

func (r *recovery) run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("recover", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.BoolVar(&r.dryRun, "dry-run", false, "")
	flags.BoolVar(&r.yes, "yes", false, "")
	flags.BoolVar(&r.usePeers, "use-peers", false, "")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		return errors.Join(r.say(recoverUsage), err)
	}
	if i := slices.IndexFunc(flags.Args(), func(a string) bool { return strings.HasPrefix(a, "-") }); i >= 0 {
		err = cmp.Or(err, fmt.Errorf("%s must come before the folders", flags.Arg(i)))
	}
	if err != nil {
		return errdefs.Invalid("recover", "%v; usage: ledger [flags] recover %s", err, recoverArgs)
	}
	others, err := r.readOthers(ctx, flags.Args())
	if err != nil {
		return err
	}
	log, found, err := r.open()
	if err != nil {
		return err
	}
	return errors.Join(r.recover(ctx, log, found, others), log.Close())
}

// open opens the folder as a start does, except that it may have had other members. It reads all entries, since the
// new group has no other copy of them.
func (r *recovery) open() (*entrylog.Log, *entrylog.Recovery, error) {
	dir, o := r.cfg.StorePath, r.cfg.logOptions(vfs.Run)
	o.Verify = true
	folder, err := lookAt(r.fs, dir)
	if err != nil {
		return nil, nil, err
	}
	if !folder.Own && !folder.Foreign {
		return nil, nil, check.ErrNoFolder.With("folder", dir)
	}
	known, _, err := meta.ReadLog(r.fs, dir)
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("open the log in %s: %w", dir, err)
	case known.Owner != nil:
		o.Owner.Members = known.Owner.Members
	}
	log, found, err := entrylog.Open(r.fs, dir, o)
	if err != nil {
		return nil, nil, fmt.Errorf("open the log in %s: %w", dir, err)
	}
	return log, found, nil
}

func (r *recovery) recover(
	ctx context.Context, log *entrylog.Log, found *entrylog.Recovery, others []*check.Content,
) error {
	c := r.cfg
	if found.Last == raft.NoIndex {
		return errNothingToKeep.With("folder", c.StorePath)
	}
	own := &check.Content{
		Dir: c.StorePath, Name: c.Group, Self: raft.NodeID(c.SelfID), Hard: found.HardState, Committed: found.Committed,
		Log: raft.Lineage{Base: found.Base, Runs: found.Runs, Last: found.Last},
	}
	report, most, err := compare(own, others)
	if err == nil {
		err = r.say("%s", report)
	}
	outdated := r.checkPeers(lastMembers(found))
	switch {
	case err == nil && r.dryRun && outdated != nil:
		return r.say("\nA recovery from this folder would be refused: %v\n", outdated)
	case err != nil || r.dryRun:
		return err
	case most != own:
		return errFolderBehind.With("folder", most.Dir)
	case outdated != nil:
		return outdated
	}
	if err := r.othersStopped(ctx, found); err != nil {
		return err
	}
	if err := r.confirm(ctx); err != nil {
		return err
	}
	g, err := log.Found(generationID(), *c.logOptions(vfs.Run).Owner)
	if err != nil {
		return fmt.Errorf("found the new group, which may be tried again: %w", err)
	}
	next := "Start it."
	if len(c.members) > 1 {
		next = "Start it, and all other members with empty folders and no bootstrap; " +
			"appends are taken once they have the log.\nKeep their old folders until then."
	}
	return r.say("%s has founded generation %v of group %s.\n%s\n", c.SelfID, g, c.Group, next)
}

// lastMembers returns the addresses of the members that a folder has used in place of `peers`, or nil.
func lastMembers(found *entrylog.Recovery) map[raft.NodeID]string {
	if n := len(found.Records); n > 0 {
		return addressesOf(found.Records[n-1])
	}
	if found.Learned != nil {
		return addressesOf(found.Learned)
	}
	return nil
}

// checkPeers refuses a `peers` that the group has not used any more. The new group would wait for a removed member, or
// leave out an added one. The folder's list cannot take its place, because the other members start from their files.
func (r *recovery) checkPeers(last map[raft.NodeID]string) error {
	isMember := last[raft.NodeID(r.cfg.SelfID)] != ""
	staysAlone := isMember && len(last) == 1 && len(r.cfg.members) == 1
	if r.usePeers || last == nil || staysAlone || maps.Equal(last, r.cfg.members) {
		return nil
	}
	var peers []string
	for _, id := range slices.Sorted(maps.Keys(last)) {
		peers = append(peers, fmt.Sprintf("%q", string(id)+"-"+last[id]))
	}
	list := strings.Join(peers, ", ")
	if !isMember || len(last) == 2 { // The configuration does not accept such a list.
		return errPeersOutdated.WithRemedy("the last members were %s. In the file of each new member, set `peers` to "+
			"this node and at least two others, or leave it empty for this node alone. Then add -use-peers", list)
	}
	return errPeersOutdated.WithRemedy("set `peers: [%s]` in the file of each member, and repeat the command. "+
		"To found the group with other members or addresses on purpose, add -use-peers", list)
}

// generationID orders two recoveries of one generation by their times, and tells them apart in any case.
func generationID() uint64 {
	const randomBits = 20
	return uint64(time.Now().UnixMilli())<<randomBits | rand.Uint64N(1<<randomBits)
}

// othersStopped refuses a recovery while another member answers and is not empty. That one which does not answer is
// really stopped, only the operator can know.
func (r *recovery) othersStopped(ctx context.Context, found *entrylog.Recovery) error {
	c := new(*r.cfg)
	c.members = maps.Clone(c.members)
	maps.Copy(c.members, lastMembers(found))
	dialer, err := c.commandDialer()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.MaxElectionTimeout)
	defer cancel()
	others := &app{cfg: c, dialer: dialer}
	_, err = others.everyOther(ctx, func(ctx context.Context, _ raft.NodeID, a ledgerv1.LedgerAdminServiceClient) error {
		st, _ := a.Status(ctx, &ledgerv1.StatusRequest{}) // no answer is what is hoped for
		other := st.GetGroupIdSettled() && found.Group.Settled && st.GetGroupId() != found.Group.ID
		if st.GetGroup() == c.Group && !other && (st.GetVoter() || st.GetTerm() > 0) {
			return errMemberRuns.With("leader", st.GetLeader()).With("last", st.GetLastIndex())
		}
		return nil
	})
	return err
}

// confirm says what will happen, and asks.
func (r *recovery) confirm(ctx context.Context) error {
	var ids []string
	for _, id := range r.cfg.ids() {
		ids = append(ids, string(id))
	}
	if err := r.say(recoverWarning, strings.Join(ids, ", ")); err != nil || r.yes {
		return err
	}
	if err := r.say("Make the new group? [y/N] "); err != nil {
		return err
	}
	answer := make(chan string, 1)
	go func() { // a read of a terminal cannot be interrupted; it ends with the process
		line, _ := bufio.NewReader(r.in).ReadString('\n') // what cannot be read is no yes
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		if line == "y" || line == "yes" {
			return nil
		}
	case <-ctx.Done():
	}
	return errNotConfirmed
}

func (r *recovery) say(format string, args ...any) error {
	if _, err := fmt.Fprintf(r.out, format, args...); err != nil {
		return fmt.Errorf("write the output: %w", err)
	}
	return nil
}
