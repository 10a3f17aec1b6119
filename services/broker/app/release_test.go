package app

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// TestReleasedNames: commands, flags, keys, variables and exit codes of the manual are there, and the keys that are
// taken from RocketMQ's broker.conf by a table.
func TestReleasedNames(t *testing.T) {
	release.KeepService(t, "broker", childVar, defaultConfig())
	var have []string
	for _, key := range slices.Concat(sameInStorage, millisInStorage, slices.Collect(maps.Keys(renamed))) {
		have = append(have, "broker.conf "+key)
	}
	release.Keep(t, "broker", "broker.conf ", have)
}

// released is a single broker with rights, on what a release wrote. The release's archive has
//
//	data           the folder of a stopped broker. Retention has removed the start of its log, and all of one queue
//	backup.tar     `tandemctl backup` of that broker
//	accounts.json  its `tandemctl rights export`
//	cluster.key    the key that seals the secrets of the accounts
type released struct {
	*operator
	from      release.Release
	dir, addr string
}

func unpackReleased(t *testing.T, from release.Release) *released {
	t.Helper()
	dir := from.Folders(t, "broker")
	return &released{&operator{t: t, keyFile: filepath.Join(dir, "cluster.key")}, from, dir, freeNodes(t, 1)[0]}
}

func (r *released) startOn(folder string, args ...string) {
	r.t.Helper()
	r.start(r.dir, append(args, "-set", "storePathRootDir="+folder, "-set", "storage.listen="+r.addr,
		"-set", "storage.mappedFileSizeCommitLog=0", "-set", "storage.maxMessageSize=2KiB")...).ready()
	r.open(r.addr)
}

// TestReleasedFolder: a broker goes on with the messages, tables and accounts in a release's folder, and has the
// release's metrics.
func TestReleasedFolder(t *testing.T) {
	t.Parallel()
	release.Each(t, 3, func(t *testing.T, from release.Release) {
		r := unpackReleased(t, from)
		r.startOn("data", "-set", "telemetry.hideNames=false")
		r.hasMessagesAndTables()
		r.hasAccounts(parts)
		at := netip.MustParseAddrPort(r.addr)
		debug := &net.TCPAddr{IP: at.Addr().AsSlice(), Port: int(at.Port()) + toDebug}
		release.KeepMetrics(t, "broker", debug)
	})
}

// TestReleasedBackupAndExport makes the same broker of a release's backup and export, by the commands in the manual.
func TestReleasedBackupAndExport(t *testing.T) {
	t.Parallel()
	ctl := filepath.Join(programtest.BinDir(t, "tandemctl"), "tandemctl")
	release.Each(t, 3, func(t *testing.T, from release.Release) {
		r := unpackReleased(t, from)
		mustRun(t, r.dir, ctl, "restore", "backup.tar", "restored")
		r.startOn("restored")
		mustRun(t, r.dir, ctl, "rights", "import", "accounts.json",
			"--addr", r.addr, "--key-file", r.keyFile, "--context", "none", "--timeout", testkit.Patience.String())
		r.hasMessagesAndTables()
		r.hasAccounts(parts)
	})
}

// TestABackupBringsTheAccountsBack needs no export and no import.
func TestABackupBringsTheAccountsBack(t *testing.T) {
	t.Parallel()
	ctl := filepath.Join(programtest.BinDir(t, "tandemctl"), "tandemctl")
	release.Each(t, 9, func(t *testing.T, from release.Release) {
		old, restored := unpackReleased(t, from), unpackReleased(t, from)
		old.startOn("data")
		old.hasMessagesAndTables()
		mustRun(t, restored.dir, ctl, "backup", "new.tar",
			"--addr", old.addr, "--key-file", old.keyFile, "--context", "none", "--timeout", testkit.Patience.String())
		mustRun(t, restored.dir, ctl, "restore", "new.tar", "restored")
		restored.startOn("restored")
		restored.hasAccounts(parts)
	})
}

func mustRun(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	cmd, out := exec.CommandContext(t.Context(), program, args...), &strings.Builder{}
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, out, out
	servicetest.Fork(t, cmd)
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
}

func (r *released) hasMessagesAndTables() {
	t, ctx := r.t, r.t.Context()
	reader := need(need(r.cluster.Broker(""))(t).Storage())(t).Reader()
	queues := release.Stored[storagev1.Queue](t, r.from, "broker", "queue")
	var messages []*storagev1.StoredMessage
	for _, q := range queues {
		var have []*client.Queue
		testkit.Eventually(t, "the end of "+q.String(), func() bool { // after a restore the queues are built from the log
			have, _ = reader.Queues(ctx, q.GetTopic())
			return len(have) > 0 && have[0].GetMaxQueueOffset() >= q.GetMaxQueueOffset()
		})
		release.Same(t, "queues", have, []*client.Queue{q})
		get := &client.GetRequest{Topic: q.GetTopic(), QueueOffset: q.GetMinQueueOffset(), MaxMessages: 1000}
		messages = append(messages, need(reader.Get(ctx, get))(t).GetMessages()...)
	}
	release.Same(t, "messages", messages, release.Stored[storagev1.StoredMessage](t, r.from, "broker", "message"))
	r.hasTables("")
}

// hasTables compares the topics, groups and offsets that the release has stored under words with a prefix.
func (r *released) hasTables(prefix string) {
	t, ctx := r.t, r.t.Context()
	tables := need(need(r.cluster.Broker(""))(t).Config())(t)
	for _, want := range release.Stored[configsyncv1.Topic](t, r.from, "broker", prefix+"topic") {
		release.Same(t, "topics", []*config.Topic{need(tables.Topics().Get(ctx, want.GetName()))(t)}, []*config.Topic{want})
	}
	for _, want := range release.Stored[config.Group](t, r.from, "broker", prefix+"group") {
		release.Same(t, "groups", []*config.Group{need(tables.Groups().Get(ctx, want.GetName()))(t)}, []*config.Group{want})
	}
	for _, want := range release.Stored[config.Offset](t, r.from, "broker", prefix+"offset") {
		have := need(tables.Offsets().Query(ctx, want.GetGroup(), want.GetTopic()))(t)
		if len(have) != 1 || have[0].GetOffset() != want.GetOffset() {
			t.Errorf("the offsets are %v, the release had %v", have, want)
		}
	}
}

// hasAccounts compares the accounts, and tries their secrets and rules. The secret of shop is being rotated.
func (r *released) hasAccounts(processes int) {
	t, ctx := r.t, r.t.Context()
	r.agree(processes)
	have := need(need(r.cluster.Rights(ctx))(t).List(ctx, ""))(t)
	for _, account := range have {
		account.RulesEtag = 0 // It is computed, not stored.
	}
	release.Same(t, "accounts", have, release.Stored[config.Account](t, r.from, "broker", "account"))
	for _, try := range []struct {
		account, secret, topic string
		want                   error
	}{
		{"shop", "secret-of-shop", "orders", nil},
		{"shop", "next-secret-of-shop", "orders", nil},
		{"shop", "secret-of-shop", "orders-old", rights.ErrDenied},
		{"shop", "secret-of-alice", "orders", rights.ErrBadCredentials},
		{"billing", "secret-of-billing", "orders", rights.ErrDenied},
		{"former", "secret-of-former", "orders", rights.ErrBadCredentials},
		{"alice", "secret-of-alice", "orders-old", nil},
	} {
		c, err := client.Dial(ctx, client.Options{
			Addresses: []string{r.addr}, Credentials: authz.Account(try.account, try.secret), Timeout: testkit.Patience,
		})
		if err == nil {
			_, err = closing(t, c).Producer(client.ProducerOptions{}).Put(ctx, messageTo(try.topic))
		}
		if !errors.Is(err, try.want) {
			t.Errorf("a put of %+v: %v", try, err)
		}
	}
}
