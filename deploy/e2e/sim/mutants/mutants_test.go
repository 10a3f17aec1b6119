package main

import (
	"go/parser"
	"go/token"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

func TestTheMutantsFitTheSource(t *testing.T) {
	if err := must.Try(func() {
		for path, source := range mutatedSources("../../../..") {
			must.Get(parser.ParseFile(token.NewFileSet(), path, source, 0))
		}
	}); err != nil {
		t.Error(err)
	}
}

func TestAMutantNeedsItsTextOnce(t *testing.T) {
	m := mutant{name: "1", after: "f()", code: "g()"}
	for source, fits := range map[string]bool{"": false, "f()": true, "f(); f()": false} {
		if got, err := m.addTo(source); (err == nil) != fits || strings.Contains(got, m.code) != fits {
			t.Errorf("%q gives %q and %v", source, got, err)
		}
	}
}
