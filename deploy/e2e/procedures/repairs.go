package procedures

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// This file has the events and checks of damaged messages and of lost objects.

const (
	verifyArchive = `archive verify --archive "$URL"`
	// packFolder has the packs of the only log, and lostPacks those that the archive has lost.
	packFolder, lostPacks = archiveFolder + "/*/*/*/v1/pack", "/mnt/lost"
)

// overwrite replaces a text in the commit log of a running node by another one of the same length.
func (h *host) overwrite(text, by string) {
	for _, name := range must.Get(filepath.Glob(h.file("/var/lib/tandem/commitlog/*"))) {
		if at := bytes.Index(must.Get(os.ReadFile(name)), []byte(text)); at >= 0 {
			file := must.Get(os.OpenFile(name, os.O_WRONLY, 0))
			must.Get(file.WriteAt([]byte(by), int64(at)))
			must.Do(file.Close())
			return
		}
	}
	must.Fail("the log of %s lacks %q", h.Name, text)
}

// damageInvoice damages all copies of an invoice before its upload. When the archive and backups have reported that,
// one slave gets its sound copy back, as if it had been away.
func damageInvoice(ctx context.Context, s *site) {
	spare, master := s.host(spareHost), s.master(ctx)
	peer := slices.DeleteFunc(mainSite(), func(name string) bool { return name == master })[0]
	s.export("MASTER="+master+":10911", "PEER="+peer+":10911")
	spare.shell(ctx, `mv "$URL" /mnt/unmounted`, 0)
	s.sendInvoice(ctx)
	s.demandEqualLogs(ctx)
	damaged := "?" + s.lastInvoice()[1:]
	for _, name := range s.nodes() {
		s.host(name).overwrite(s.lastInvoice(), damaged)
	}
	s.awaitFailure(ctx, "status", "ARCHIVE_NO_BUCKET")
	spare.shell(ctx, `mv -T /mnt/unmounted "$URL"`, 0)
	awaitArchive(ctx, s)
	for _, c := range []struct{ line, cause string }{
		{verifyArchive, "a record of the log was damaged"},
		{`restore --archive "$URL" damaged`, "a record of the log was damaged"},
		{"backup damaged.tar", "a record of the log is damaged"},
	} {
		s.demandFailure(ctx, c.line, c.cause)
		spare.shell(ctx, "tandemctl "+c.line+" --allow-damage", 0)
	}
	s.host(peer).overwrite(damaged, s.lastInvoice())
	spare.shell(ctx, "tandemctl backup - | tandemctl restore - --skip-older mended", 0)
	spare.shell(ctx, "broker -set storePathRootDir=mended >mended.log 2>&1 &", 0)
	spareHasNewerInvoices(ctx, s)
	spare.shell(ctx, "tandemctl backup - --from $PEER | tandemctl restore --dry-run -", 0)
}

// isRepaired demands a sound master and a sound archive, and repairs the other nodes and the standby from the master.
func isRepaired(ctx context.Context, s *site) {
	master := s.master(ctx)
	must.Get(s.tandemctl(ctx, "scrub "+master+":10911"))
	s.eventually(ctx, "a sound archive", func(ctx context.Context) {
		s.host(spareHost).shell(ctx, "tandemctl "+verifyArchive, 0)
	})
	for _, name := range s.nodes() {
		if name != master {
			must.Get(s.tandemctl(ctx, fmt.Sprintf("repair %s:10911 --from %s:10911", name, master)))
		}
	}
}

// loseObjects takes the packs of the first file away. A name begins with the offset at which its pack ends.
func loseObjects(ctx context.Context, s *site) {
	s.host(spareHost).shell(ctx, "mkdir -p "+lostPacks+"; mv "+packFolder+"/0000000000[0-8]* "+lostPacks, 0)
	s.demandFailure(ctx, verifyArchive, "has no such object")
	s.emptyCaches(ctx)
	s.awaitFailure(ctx, readInvoices, "only in the archive")
	s.awaitFailure(ctx, "status", "ARCHIVE_OBJECT_MISSING")
}

// emptyCaches restarts the storages one by one, because they keep the blocks that they have read from the archive.
func (s *site) emptyCaches(ctx context.Context) {
	unit := "tandem"
	if s.form == servicesForm {
		unit = "tandem-storage"
	}
	for _, name := range s.order(ctx, instruction{hosts: mainSite(), masterLast: true}) {
		s.host(name).systemctl(ctx, []string{"restart", unit})
		s.awaitPorts(ctx)
		s.eventually(ctx, "the return of "+name, func(ctx context.Context) {
			status, _ := s.tandemctl(ctx, "status") // it may already report the missing objects
			must.Hold(strings.Contains(status, "failover: ready"), "the status is\n%s", status)
		})
	}
}

func returnObjects(ctx context.Context, s *site) {
	s.host(spareHost).shell(ctx, "mv "+lostPacks+"/* "+packFolder, 0)
	inTurn(hasInvoices, isWell)(ctx, s)
}

// readOldMessages demands that a new consumer group gets to the archive if it asks for that, and again by a reset.
func readOldMessages(ctx context.Context, s *site) {
	must.Get(s.tandemctl(ctx, "group create audit"))
	s.demandConsumed(ctx, "--group audit --from first", s.addresses(), s.invoices)
	must.Get(s.tandemctl(ctx, "offset reset --group audit --topic invoices --to first --yes"))
	s.demandConsumed(ctx, "--group audit", s.addresses(), s.invoices)
}
