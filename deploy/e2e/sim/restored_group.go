package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// awaitArchive waits until the archive has tables from after a time, and returns its restore to the end. The bucket
// works meanwhile, as its outages can follow each other for minutes.
func (r *run) awaitArchive(ctx context.Context, g *world.Group, after time.Time) (restored world.Restored, err error) {
	if within(recoveryBound, func() bool {
		r.world.Bucket.Disturb(0)
		time.Sleep(calmTime)
		restored, err = r.restore(ctx, r.world.Bucket.Snapshot(), g, 0, time.Time{})
		return err == nil && restored.TablesTime.After(after)
	}) {
		return restored, nil
	}
	return restored, errors.Join(errors.New("the archive gets no new tables"), err)
}

// restoreGroup loses all disks of a broker group's members, and restores the group from its archive as the manual says.
// The applications and separate proxies go on running. So does the standby, until the status asks to empty it.
func (e *episode) restoreGroup(ctx context.Context, g *world.Group) error {
	time.Sleep(e.between(0, 30*time.Second))
	restored, err := e.awaitArchive(ctx, g, e.started)
	if err != nil {
		return err
	}
	time.Sleep(e.between(0, 30*time.Second)) // Consumers get ahead of the restored log.
	standbyProblems := e.problemsOfAnOldStandby(g)
	var lost []*harm
	var importAccounts func(context.Context) error
	e.reconnect(ctx, func() {
		importAccounts = e.exportAccounts(ctx)
		began := time.Now()
		e.seeLogs()
		for _, m := range g.Members() {
			h := e.begin(m.Name+" has lost its disks", m)
			h.heal, lost = m.PowerOff(memfs.OnlySynced), append(lost, h)
			m.Erase()
		}
		g.Nodes[0].TakeRestored(restored)
		e.logFault("RESTORE", "%s gets the log from %d to %d", g.Nodes[0].Name, restored.First, restored.End)
		e.beginNewLog(g, restored)
		e.noteTakeover(g, g.Nodes[0], 0, began)
		e.now.endRivalry(g)
	})
	for _, h := range lost {
		time.Sleep(e.between(time.Second, noticeTime))
		e.heal(h)
	}
	if g.Standby != nil {
		e.expectProblem(standbyProblems...)
		stopped := e.stopAll("the standby is emptied", g.Standby)
		g.Standby.Erase()
		e.heal(stopped)
	}
	e.awaitPuts()
	e.awaitService(longestBound)
	if e.now.reports("rights import --replace") { // A separate proxy has newer accounts than the archive.
		return repeatCommand(ctx, importAccounts)
	}
	return nil
}

// problemsOfAnOldStandby returns what the status may report of a standby that has outlived a restore. Two logs that
// were both restored can pass for one at the storages (deploy/docs/guides/recover.md#a-node-of-another-broker-group).
func (r *run) problemsOfAnOldStandby(g *world.Group) []string {
	defer r.restorer.lock()()
	if _, wasRestored := r.restorer.inherited[g.Name]; wasRestored {
		return []string{"UNRELATED_LOG", "the two nodes belong to different logs"}
	}
	return []string{"UNRELATED_LOG"}
}

// exportAccounts is `tandemctl rights export`. It returns the command that replaces all accounts by that export.
func (r *run) exportAccounts(ctx context.Context) (importAccounts func(context.Context) error) {
	var export []byte
	exported := time.Now()
	accounts, exportErr := r.cluster.Rights(ctx)
	if exportErr == nil {
		export, exportErr = accounts.Export(ctx)
	}
	return func(ctx context.Context) error {
		accounts, err := r.cluster.Rights(ctx)
		if err = errors.Join(exportErr, err); err == nil {
			_, err = accounts.Import(ctx, &configsyncv1.ImportRightsRequest{Document: export, Replace: true})
			r.history.Overwrite(exported, time.Now(), func(e judge.Entry) bool { return strings.Contains(e.Name, "account") })
		}
		r.logFault("RESTORE", "the accounts are imported; the error: %v", err)
		return err
	}
}

// beginNewLog forgets the epochs and the archive of a group's earlier log. The monitor must not run.
func (r *run) beginNewLog(g *world.Group, restored world.Restored) {
	r.history.StartRestored(g.Name, restored.TablesTime)
	if t := r.transcripts[g.Name]; t != nil {
		t.epoch, t.epochs = 0, nil
		clear(t.aside)
		t.entries = slices.DeleteFunc(t.entries, func(e entry) bool { return e.offset >= restored.End })
	}
	unlock := r.restorer.lock()
	delete(r.restorer.oldest, g)
	r.restorer.inherited[g.Name] = restored.First
	unlock()
	defer r.now.lock()()
	v := r.now.views[g]
	v.epoch, v.highest, v.promotedTo = 0, 0, 0
	r.now.lastCopy[g.Nodes[0]] = restored.TablesTime
}
