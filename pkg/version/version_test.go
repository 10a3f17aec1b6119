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

func TestOlderReleasesGetTheirNumber(t *testing.T) {
	for reported, want := range map[string]string{
		"495fd2d":        "0.1.0+495fd2dd",
		"a6b26c9":        "0.2.0+a6b26c90",
		"49120c69":       "0.3.0+49120c69",
		"07bc0d2e":       "0.4.0+07bc0d2e",
		"07bc0d2e-dirty": "0.4.0+07bc0d2e.dirty",
		"v0.0.0-20260101000000-07bc0d2e8f66 07bc0d2e8f66 go1.26.0":       "0.4.0+07bc0d2e",
		"v0.0.0-20260101000000-07bc0d2e8f66+dirty 07bc0d2e8f66 go1.26.0": "0.4.0+07bc0d2e.dirty",
	} {
		if got := Numbered(reported); got != want {
			t.Errorf("%q: got %q, want %q", reported, got, want)
		}
	}
	for _, reported := range []string{"", "0", "07bc0d", "07bc0d2f", "dev", "(devel) go1.26.0", "0.5.0+07bc0d2e"} {
		if got := Numbered(reported); got != reported {
			t.Errorf("%q became %q", reported, got)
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
