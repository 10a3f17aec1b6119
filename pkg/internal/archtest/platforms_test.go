package archtest

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestPlatforms checks the types of what the manual promises for systems that the tests do not run on. That takes
// seconds, whereas a compilation for another system takes minutes.
func TestPlatforms(t *testing.T) {
	if os.Getenv("TANDEM_TEST_PLATFORMS") == "" {
		t.Skip("make lint runs it")
	}
	for platform, patterns := range map[string]string{
		"darwin/arm64":  "./gen/... ./pkg/... ./services/...",
		"windows/amd64": "./gen/... ./pkg/client/... ./pkg/grpcx/authz ./services/tandemctl",
		"linux/arm64":   "-tags=portable ./gen/... ./pkg/... ./services/...",
	} {
		t.Run(platform, func(t *testing.T) {
			checked := checkedPackages{"unsafe": types.Unsafe}
			files := token.NewFileSet()
			for _, p := range listFor(t, platform, patterns) {
				checked.add(t, files, p)
			}
			if checked[module+"/pkg/client/admin"] == nil || checked[module+"/services/tandemctl"] == nil {
				t.Error("the Go client or tandemctl was not checked")
			}
		})
	}
}

// listedPackage is an entry of `go list`.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
}

// listFor lists packages with all that they import, and puts each one after its imports.
func listFor(t *testing.T, platform, patterns string) (all []listedPackage) {
	t.Helper()
	system, machine, _ := strings.Cut(platform, "/")
	list := exec.Command("go", strings.Fields("list -deps -json=ImportPath,Dir,GoFiles "+patterns)...)
	list.Dir, list.Stderr = "../../..", t.Output()
	list.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+machine, "CGO_ENABLED=0")
	out, err := list.Output()
	fail(t, err)
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		fail(t, decoder.Decode(&p))
		all = append(all, p)
	}
	return all
}

// checkedPackages has the packages by their paths, and is a types.Importer.
type checkedPackages map[string]*types.Package

func (c checkedPackages) Import(path string) (*types.Package, error) {
	if p := c[path]; p != nil {
		return p, nil
	}
	return c["vendor/"+path], nil // The standard library has copies of some modules.
}

// add reports the errors of this module's packages. Of other packages, it reads only the declarations.
func (c checkedPackages) add(t *testing.T, files *token.FileSet, p listedPackage) {
	t.Helper()
	if c[p.ImportPath] != nil {
		return
	}
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		fail(t, err)
		parsed = append(parsed, file)
	}
	isOwn := under(p.ImportPath, module)
	config := types.Config{Importer: c, IgnoreFuncBodies: !isOwn, Error: func(err error) {
		if isOwn {
			t.Error(err)
		}
	}}
	c[p.ImportPath], _ = config.Check(p.ImportPath, files, parsed, nil) // The Error function has seen all errors.
}
