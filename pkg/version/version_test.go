package version

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestTheVersionOfABuild(t *testing.T) {
	commit := debug.BuildSetting{Key: "vcs.revision", Value: "1a2b3c4d5e6f"}
	for want, settings := range map[string][]debug.BuildSetting{
		Number:                     nil,
		Number + "+1a2b3c4d":       {commit, {Key: "vcs.modified", Value: "false"}},
		Number + "+1a2b3c4d.dirty": {commit, {Key: "vcs.modified", Value: "true"}},
	} {
		if got := ofBuild(settings); got != want {
			t.Errorf("%v: got %q, want %q", settings, got, want)
		}
	}
}

func TestIsBelowFloor(t *testing.T) {
	for _, reported := range []string{
		"0.8.0", "0.5.0+f33716d1", "0.8.12+1a2b3c4d.dirty", "v0.8.0", "", "495fd2d", "49120c69", "07bc0d2e-dirty",
		"v0.0.0-20260101000000-07bc0d2e8f66+dirty 07bc0d2e8f66 go1.26.0", "(devel) go1.26.0",
	} {
		if !IsBelowFloor(reported) {
			t.Errorf("%q is not below the floor", reported)
		}
	}
	for _, reported := range []string{
		Floor, Number, Current(), "0.9.0+7c387213", "0.10.0", "0.10.0+1a2b3c4d.dirty", "0.10.0-rc1", "1.0.0", "dev", "test",
	} {
		if IsBelowFloor(reported) {
			t.Errorf("%q is below the floor", reported)
		}
	}
}

func TestThePageOnUpgradesHasEveryNumber(t *testing.T) {
	page, err := os.ReadFile("../../deploy/docs/UPGRADE.md")
	if err != nil {
		t.Fatal(err)
	}
	if row := "| " + Number + " |"; !strings.Contains(string(page), "\n"+row) {
		t.Errorf("UPGRADE.md lacks a row that begins with %s", row)
	}
}

func TestTheChartHasTheNumber(t *testing.T) {
	chart, err := os.ReadFile("../../deploy/helm/Chart.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"version: " + Number, `appVersion: "` + Number + `"`} {
		if !strings.Contains(string(chart), "\n"+line+"\n") {
			t.Errorf("Chart.yaml lacks the line %s", line)
		}
	}
}
