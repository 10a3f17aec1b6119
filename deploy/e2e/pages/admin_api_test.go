package pages

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// The reader of these pages also has grpcurl, Python with grpcio-tools, Go and a clone.
func TestAdminAPIPages(t *testing.T) {
	python, grpcurl := os.Getenv("TANDEM_TEST_PYTHON"), os.Getenv("TANDEM_TEST_GRPCURL")
	if python == "" || grpcurl == "" {
		t.Skip("make admin-api runs this test")
	}
	root := testkit.ModuleRoot(t)
	bin := programs(t, root)
	// A workspace reads the go.mod of modules that no build has fetched, and the page cannot download them.
	testkit.Must(t, exec.CommandContext(t.Context(), "go", "mod", "graph").Run())
	goEnv, err := exec.CommandContext(t.Context(), "go", "env").Output()
	testkit.Must(t, err)
	tools := ""
	for line := range strings.Lines(string(goEnv)) {
		switch name, _, _ := strings.Cut(line, "="); name {
		case "GOROOT", "GOCACHE", "GOMODCACHE", "GOFLAGS", "CGO_ENABLED": // The page has no network and a new home.
			tools += "export " + line
		}
	}
	tools += fmt.Sprintf(`TANDEM_CLONE=%q; ln -s "$TANDEM_CLONE/proto" proto; mkdir tools; ln -s %q tools/grpcurl
PATH="$PWD/tools":%q:"$GOROOT/bin:$PATH"`, root, grpcurl, filepath.Dir(python))

	for page, first := range map[string][]step{
		// A broker stands in for the README's containers.
		"README.md": {{commands: tools}, {commands: "bin/broker"}, {commands: "bin/tandemctl status --wait"}},

		"deploy/docs/guides/admin-api.md": {{commands: tools}},
	} {
		t.Run(filepath.Base(page), func(t *testing.T) {
			text, err := os.ReadFile(filepath.Join(root, page))
			testkit.Must(t, err)
			steps, err := stepsOf(strings.ReplaceAll(string(text), "<!-- not run: needs grpcurl -->", ""))
			testkit.Must(t, err)
			testkit.Must(t, play(t, bin, append(first, steps...)))
		})
	}
}
