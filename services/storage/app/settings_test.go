package app

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
	"github.com/tandemlog/tandem/pkg/vfs"
)

func TestOnlySettingsThatAFailoverExposesDiffer(t *testing.T) {
	report := func(sets ...string) map[string]string {
		usual := []string{"ha.peers=127.0.0.1:10911,b:1,c:1", "fileReservedTime=72h", "deleteWhen=04;16"}
		usual = append(usual, "rights.keyFile="+rightstest.New(t).KeyFile)
		c, _, err := service.Load(Spec(""), vfs.OS(), "", append(usual, sets...)...)
		if err != nil {
			t.Fatal(err)
		}
		values := map[string]string{}
		for _, s := range c.groupSettings().GetSettings() {
			values[s.GetKey()] = s.GetValue()
		}
		return values
	}
	standby := []string{"ha.peers=a:1,b:1,c:1", "ha.standby=127.0.0.1:10911"}
	for _, tc := range []struct{ a, b, want []string }{
		{b: []string{"maxMessageSize=4096KiB", "fileReservedTime=3d", "deleteWhen=16;4", "flushDiskType=sync_flush"}},
		{b: []string{"ha.priority=5", "archive.interval=1m", "telemetry.logLevel=debug"}},
		{a: []string{"messageDelayLevel=60s 120m"}, b: []string{"messageDelayLevel=1m 2h"}},
		{a: []string{"archive.url=s3://bucket/p/", "archive.keep=3d"}, b: []string{"archive.url=s3://bucket/p"}},
		{b: []string{"maxMessageSize=8MiB", "maxLogSize=1TiB"}, want: []string{"maxLogSize", "maxMessageSize"}},
		{b: append(standby, "maxMessageSize=8MiB", "fileReservedTime=1h"), want: []string{"maxMessageSize"}},
	} {
		var got []string
		a := report(tc.a...)
		for key, value := range report(tc.b...) {
			if a[key] != value {
				got = append(got, key)
			}
		}
		if slices.Sort(got); !slices.Equal(got, tc.want) {
			t.Errorf("%v and %v differ in %v, want %v", tc.a, tc.b, got, tc.want)
		}
	}
}
