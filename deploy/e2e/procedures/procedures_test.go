package procedures

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/manual"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const (
	rollingPage = "# Task\n<!-- on: a b -->\n```sh\nsystemctl restart tandem\ntandemctl status --wait\n```\n" +
		"<!-- on: a -->\n```sh\ntandemctl status --wait\n```\n# Other\n```sh\nls\n```"
	exampleUnit = "[Service]\nExecStart=/bin/broker -config /a.yaml -node b\nUser=tandem\nTimeoutStopSec=35\n"
)

func TestEveryBlockThatNamesMachinesIsPlayed(t *testing.T) {
	err := must.Try(func() {
		played := map[string][]string{}
		for _, p := range allProcedures() {
			must.Hold(slices.ContainsFunc(p.steps(), func(s step) bool { return s.needed }), "%s is empty", p.name)
			for _, s := range p.task {
				played[s.page] = append(played[s.page], s.headings...)
			}
		}
		for _, page := range append(must.Get(fs.Glob(os.DirFS(docs), "guides/*.md")), upgradePage) {
			for _, b := range must.Get(manual.Blocks(string(must.Get(os.ReadFile(docs + "/" + page))))) {
				if strings.HasPrefix(b.Note, "on: ") && !slices.Contains(played[page], b.Heading) {
					t.Errorf("%s:%d is part of no procedure", page, b.Line)
				}
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestAWaitIsNeededOnlyBetweenRestarts(t *testing.T) {
	want := []instruction{
		{hosts: []string{"a", "b"}, steps: []step{
			{"page:4", "systemctl restart tandem", true}, {"page:5", "tandemctl status --wait", true},
		}},
		{hosts: []string{"a"}, steps: []step{{"page:9", "tandemctl status --wait", false}}},
	}
	got, err := readInstructions("page", rollingPage, []string{"Task"})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestNoBlockIsSkippedSilently(t *testing.T) {
	for block, want := range map[string]string{
		"":                                      "has no block",
		"```sh\nls\n```":                        "names its machines",
		"<!-- on: a; as: b -->\n```sh\nls\n```": "is unknown",
		"<!-- on: a -->\n```yaml\na: b\n```":    "yaml with a file",
	} {
		_, err := readInstructions("page", "# Task\n"+block, []string{"Task"})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", block, err, want)
		}
	}
}

func TestAWitnessTakesOnlyTheStepsForAPair(t *testing.T) {
	const page = "# Task\n<!-- on: mq-2 mq-1 -->\n```sh\nls\n```\n<!-- on: mq-2; layout: pair -->\n```sh\nls\n```"
	for isPair, want := range map[bool][][]string{false: {{"mq-2", "mq-1"}}, true: {{"mq-1"}, {"mq-2"}}} {
		var got [][]string
		for _, in := range inLayout(must.Get(readInstructions("page", page, []string{"Task"})), isPair) {
			got = append(got, in.hosts)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("isPair is %t: got %v, want %v", isPair, got, want)
		}
	}
}

func TestAnEditKeepsTheOtherKeys(t *testing.T) {
	got := setKeys(parseYAML("ha: {peers: [a, b], failover: true}"), parseYAML("{ha: {peers: [a]}, tls: {mode: x}}"))
	if want := parseYAML("{ha: {peers: [a], failover: true}, tls: {mode: x}}"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestUnitFilesAreObeyedOrRefused(t *testing.T) {
	file, err := parseUnitFile(exampleUnit)
	if err != nil || file.configFile() != "/a.yaml" || file.user != "tandem" || file.stopTimeout != 35*time.Second {
		t.Errorf("got %+v, %v", file, err)
	}
	if _, err := parseUnitFile(exampleUnit + "KillSignal=SIGHUP"); !strings.Contains(fmt.Sprint(err), "KillSignal") {
		t.Errorf("got %v for a key that the stand-in does not obey", err)
	}
}

func FuzzPagesAndUnitFiles(f *testing.F) {
	f.Add(rollingPage)
	f.Add(exampleUnit)
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := readInstructions("page", text, []string{"Task"})
		if slices.ContainsFunc(all, func(in instruction) bool { return len(in.hosts) == 0 }) {
			t.Error("a block has no machine")
		}
		if file, err := parseUnitFile(text); err == nil && !strings.Contains(text, file.program()) {
			t.Errorf("the program is %q", file.program())
		}
	})
}

func TestSystemdNeverGivesUpOnAShippedUnit(t *testing.T) {
	units, err := filepath.Glob(docs + "/../config/*.service")
	if err != nil || len(units) == 0 {
		t.Fatalf("%d units, %v", len(units), err)
	}
	for _, name := range units {
		text, err := os.ReadFile(name)
		general, _, _ := strings.Cut(string(text), "[Service]") // The key counts only in the section [Unit].
		if err != nil || !strings.Contains(general, "\nStartLimitIntervalSec=0\n") {
			t.Errorf("%s keeps the limit of five starts in 10 s (%v)", name, err)
		}
	}
}
