package archtest

import (
	"io/fs"
	"strings"
	"testing"
)

func TestBothDockerfilesMakeTheSameImages(t *testing.T) {
	read := func(name string) (compilation, images string) {
		text, err := fs.ReadFile(tree(), "deploy/docker/"+name)
		compilation, images, found := strings.Cut(string(text), "\nFROM scratch")
		if !found {
			t.Fatalf("%s has no image: %v", name, err)
		}
		return compilation, images
	}
	_, fromBinaries := read("Dockerfile")
	compilation, fromSource := read("source.Dockerfile")
	if strings.NewReplacer("--from=programs ", "", "/out/", "").Replace(fromSource) != fromBinaries {
		t.Error("the images of source.Dockerfile and of Dockerfile differ; make each change in both")
	}
	if strings.Contains(compilation, "ARG SERVICE") {
		t.Error("source.Dockerfile compiles once for each service")
	}
}
