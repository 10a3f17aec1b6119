package ledgertest

import (
	"context"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/process/intest"
	"github.com/tandemlog/tandem/services/ledger/app"
)

// Start starts a ledger in this process, and returns a client once the ledger accepts entries. Both are closed when the
// test ends. If the test has failed, it then prints the ledger's log.
//
// Each setting is key=value, as after the flag -set of the program ledger.
func Start(t testing.TB, settings ...string) *ledger.Client {
	t.Helper()
	config, _, err := service.Load(app.Spec(""), vfs.OS(), "", slices.Concat(testSettings(t), settings)...)
	if err != nil {
		t.Fatal("ledgertest: " + service.Explain(err))
	}
	options := ledger.Options{Addresses: []string{config.Listen}}
	intest.Service{
		Name: "ledger", Config: &config.Common,
		Build: func(ctx context.Context, env *service.Env) ([]service.Actor, error) {
			return app.Spec("").Build(ctx, config, env)
		},
		Prepare: func(ctx context.Context) error { return bootstrap(ctx, options) },
	}.Start(t)
	client, err := ledger.Dial(options)
	if err != nil {
		t.Fatal("ledgertest: " + service.Explain(err))
	}
	t.Cleanup(func() { _ = client.Close() }) // The test may have closed it.
	return client
}

// testSettings gives a ledger its own port and folder until the test ends.
func testSettings(t testing.TB) []string {
	t.Helper()
	return []string{
		"listen=" + spawn.Loopback(intest.Ports(t, 1)),
		"telemetry.debugListen=",
		"storePath=" + t.TempDir(),
		"mappedFileSizeForEntryData=16MiB",
		"mappedFileSizeForEntryIndex=1MiB",
		// The only member has no rival, so it need not wait long before its election.
		"heartBeatTimeInterval=50ms", "minElectionTimeout=200ms", "maxElectionTimeout=300ms",
	}
}

// bootstrap makes the member a voter, unless it is one. It uses a new client, which has no failed connection to wait for.
func bootstrap(ctx context.Context, options ledger.Options) error {
	client, err := ledger.Dial(options)
	if err != nil {
		return err
	}
	defer client.Close() //nolint:errcheck // All its calls have their answers.
	admin, err := client.Admin(options.Addresses[0])
	if err != nil {
		return err
	}
	status, err := admin.Status(ctx)
	if err == nil && !status.GetVoter() {
		_, err = admin.Bootstrap(ctx, []string{status.GetId()})
	}
	return err
}
