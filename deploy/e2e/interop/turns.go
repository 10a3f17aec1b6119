package interop

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// How much each side writes.
const (
	javaEntries   = 600
	tandemEntries = 400
	javaMore      = 90
)

// turns has DLedger and Tandem write the folders of a ledger in turn.
func turns(ctx context.Context, s *stage, _ string) string {
	d := s.dledger(ctx)
	fresh := ofTandem(ctx, d)
	purgedAndChanged(ctx, d)
	folder := filepath.Join(s.dir, "turns")
	written := d.run(ctx, "write", folder, fmt.Sprint(javaEntries), "1")
	d.readAs(ctx, folder, written)
	s.say("DLedger %s wrote %d entries, its leader away for a third of them", dledgerVersion, len(written))
	g := s.group(folder)
	both := onJavas(ctx, d, g, written)
	last := backToJava(ctx, d, g, both)
	return fmt.Sprintf("DLedger %s reads to the end %d entries that Tandem wrote from nothing and %d of a folder that both wrote in turn; "+
		"Tandem reads there what DLedger wrote before and after it, %d entries", dledgerVersion, fresh, len(both), last)
}

// ofTandem has Tandem write a group's folders from nothing, and DLedger read them.
func ofTandem(ctx context.Context, d *dledger) int {
	g := d.group(filepath.Join(d.dir, "fresh"))
	g.tool("bootstrap")
	all := session(ctx, g, nil, tandemEntries)
	d.readAs(ctx, g.folder, all)
	d.say("Tandem wrote %d entries from nothing, its leader killed half-way; DLedger reads all of them on all three nodes", len(all))
	return len(all)
}

// session starts Tandem's group, holds what it shows against what was there, appends n entries, stops it and returns all entries.
func session(ctx context.Context, g *group, before []string, n int) []string {
	g.start(ctx)
	found := g.entries(ctx)
	must.Do(begins(before, found))
	g.load(ctx, n)
	all := g.entries(ctx)
	g.stop(ctx)
	return all
}

// onJavas has Tandem go on in the folders that DLedger wrote, and DLedger read them again.
func onJavas(ctx context.Context, d *dledger, g *group, written []string) []string {
	all := session(ctx, g, written, tandemEntries)
	d.readAs(ctx, g.folder, all)
	d.say("Tandem shows them on all three nodes and appended to %d, its leader killed half-way; DLedger reads all of them on all three", len(all))
	return all
}

// backToJava has DLedger's group go on in these folders, and then Tandem's again.
func backToJava(ctx context.Context, d *dledger, g *group, both []string) int {
	more := d.run(ctx, "write", g.folder, fmt.Sprint(javaMore), "2")
	raw := d.run(ctx, "read", g.folder, "n0")
	own := max(0, len(raw)-len(more)) // where its own part begins
	must.Do(begins(both, raw[:own]))
	must.Do(sameEntries(more, raw[own:]))
	g.tool("check")
	all := session(ctx, g, append(both[:len(both):len(both)], raw[len(both):]...), 1)
	d.say("DLedger's group went on there for %d entries, its leader away for a third of them; Tandem shows them all and goes on", len(more))
	return len(all)
}
