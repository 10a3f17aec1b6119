package archtest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestOneWayWithinAProcess holds that a call within a process is either a Go call through package node or real gRPC,
// and that the code which relies on gRPC's internals stays in its place.
func TestOneWayWithinAProcess(t *testing.T) {
	const suspend = "services/proxy/internal/suspend/"
	rules := []struct {
		texts, owners []string
		remedy        string
	}{
		{[]string{"NewContextWithServerTransportStream(", ") SetTrailer(", ") Trailer("}, nil, "do not imitate gRPC"},
		{
			[]string{"grpcx.IsDirect", "Uncopied:", ".Uncopied", ".Servers()"},
			nil, "it is declared only for programs of release 5",
		},
		{
			[]string{".Nodes().At(", ".Nodes().Add("},
			[]string{"services/internal/datapath/node/", "pkg/grpcx/local.go", "pkg/grpcx/deprecated.go"},
			"find a node of the process through package node",
		},
		{[]string{"runtime.Goexit(", "runtime.FuncForPC(", ".WriteStatus("}, []string{suspend}, "use package suspend"},
		// The released OnLateAnswer cannot work without the number of its stream.
		{[]string{"reflect.ValueOf(grpc."}, []string{"pkg/grpcx/late.go"}, "read no private field of gRPC"},
	}
	product := regexp.MustCompile(`^(pkg|services)/`)
	for _, p := range loadTree(t) {
		for _, f := range p.files {
			name := p.path + "/" + f.name
			if !product.MatchString(name) || strings.HasSuffix(name, "_test.go") || slices.Contains(testOnly(), p.path) {
				continue
			}
			source := readFile(t, name)
			for _, rule := range rules {
				owns := slices.ContainsFunc(rule.owners, func(owner string) bool { return strings.HasPrefix(name, owner) })
				for _, text := range rule.texts {
					if !owns && strings.Contains(source, text) {
						t.Errorf("%s has %q: %s", name, text, rule.remedy)
					}
				}
			}
		}
	}
}

// TestTheProxyHasOneWayToTheLog holds that every send travels in a group. The only exception is the fallback for
// storages that take no groups.
func TestTheProxyHasOneWayToTheLog(t *testing.T) {
	const node = "services/internal/datapath/node/"
	owners := map[*regexp.Regexp]string{
		regexp.MustCompile(`\.Put(Batch|Stream|Half)\b|storagev1\.Put\w*Request|MessageService_Put`): "",
		regexp.MustCompile(`[pP]roducer(\(.*\))?\.(Put|Stream|Sender)\b|client\.Sender\b`):           "",
		// This producer recalls messages and ends transactions.
		regexp.MustCompile(`client\.Producer(Options)?\b`): "services/proxy/internal/route/cluster.go",
		regexp.MustCompile(`\.PutAt\b`):                    node + "delivery.go",
		regexp.MustCompile(`\.SendGroups\(`):               node + "link_grpc.go",
		regexp.MustCompile(`\.OpenSession\(`):              node + "link.go",
	}
	proxy := regexp.MustCompile(`^(services/proxy/|` + node + `)`)
	for _, p := range loadTree(t) {
		for _, f := range p.files {
			name := p.path + "/" + f.name
			if !proxy.MatchString(name) || strings.HasSuffix(name, "_test.go") || slices.Contains(testOnly(), p.path) {
				continue
			}
			source := readFile(t, name)
			for pattern, owner := range owners {
				if found := pattern.FindString(source); found != "" && name != owner {
					t.Errorf("%s has %q: store messages through node.Appender", name, found)
				}
			}
		}
	}
}
