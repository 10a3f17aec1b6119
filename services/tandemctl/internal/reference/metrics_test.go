package reference

import (
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
	"github.com/tandemlog/tandem/pkg/vfs"
	broker "github.com/tandemlog/tandem/services/broker/app"
	configsync "github.com/tandemlog/tandem/services/configsync/app"
	ledger "github.com/tandemlog/tandem/services/ledger/app"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
	storage "github.com/tandemlog/tandem/services/storage/app"
)

// checkMetricsSettings loads a program's example file with each mode, and checks what follows for /metrics.
func checkMetricsSettings[C any](
	t *testing.T, spec service.Spec[C], of func(*C) telemetry.Config, file string, always ...string,
) {
	t.Helper()
	file = filepath.Join(testkit.ModuleRoot(t), "deploy", "config", file)
	always = append(always, "rights.keyFile="+rightstest.New(t).KeyFile, "rights.allowPlainText=true")
	for _, c := range []struct {
		sets           []string
		hides, openFar bool
	}{
		{nil, false, false},
		{[]string{"rights.mode=off"}, false, true},
		{[]string{"rights.openTo=203.0.113.0/24"}, false, true},
		{[]string{"rights.mode=audit"}, false, false},
		{[]string{"rights.mode=ENFORCE"}, true, false},
		{[]string{"rights.mode=enforce", "telemetry.hideNames=false"}, false, false},
		{[]string{"telemetry.hideNames=true"}, true, false},
	} {
		cfg, _, err := service.Load(spec, vfs.OS(), file, append(c.sets, always...)...)
		testkit.Must(t, err)
		got := of(cfg)
		if far := got.Neighbours.IsNear(netip.MustParseAddr("203.0.113.9")); got.HideNames != c.hides || far != c.openFar {
			t.Errorf("%s with %q: names are hidden: %v; a public address is served: %v", file, c.sets, got.HideNames, far)
		}
	}
}

func TestMetricsFollowTheRightsInEachExample(t *testing.T) {
	const source = "rights.source=127.0.0.1:10921"
	ofBroker := func(c *broker.Config) telemetry.Config { return c.Telemetry }
	checkMetricsSettings(t, broker.Spec(""), ofBroker, "broker.yaml", "node=mq-1")
	checkMetricsSettings(t, broker.Spec(""), ofBroker, "broker-pair.yaml", "storage.brokerRole=WITNESS")
	checkMetricsSettings(t, storage.Spec(""), func(c *storage.Config) telemetry.Config { return c.Telemetry },
		"storage.yaml", source)
	checkMetricsSettings(t, configsync.Spec(""), func(c *configsync.Config) telemetry.Config { return c.Telemetry },
		"configsync.yaml")
	checkMetricsSettings(t, proxy.Spec(""), func(c *proxy.Config) telemetry.Config { return c.Telemetry }, "proxy.yaml")
	checkMetricsSettings(t, ledger.Spec(""), func(c *ledger.Config) telemetry.Config { return c.Telemetry },
		"ledger.yaml", source)
}
