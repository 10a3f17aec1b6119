package classic

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the support page")

const pageHead = `# Requests of the classic protocol

What the proxy answers [classic clients and mqadmin](CLASSIC.md). This page is made from the table in the code:
` + "`go test ./services/proxy/internal/classic -run SupportPage -update`.\n"

func supportPage() string {
	var page strings.Builder
	page.WriteString(pageHead)
	for _, part := range []struct {
		title string
		kinds []kind
	}{
		{"Name server and producers", producerRequests()},
		{"Consumers", consumerRequests()},
		{"Tools", toolRequests()},
		{"Tools that change something\n\nThese need `classic.allowAdmin`, and get code 16 without it.", changeRequests()},
		{"Not supported\n\nThese, and all that this page does not list, get code 3 at once.", unsupportedRequests()},
	} {
		fmt.Fprintf(&page, "\n## %s\n\n| code | request | for |\n|---|---|---|\n", part.title)
		for _, k := range part.kinds {
			about := k.about
			if k.handle == nil && k.instead != "" {
				about += "; use `tandemctl " + k.instead + "`"
			}
			fmt.Fprintf(&page, "| %d | %s | %s |\n", k.code, k.name, about)
		}
	}
	return page.String()
}

// TestTheSupportPage is that of the table. The flag -update writes it.
func TestTheSupportPage(t *testing.T) {
	const name = "../../docs/CLASSIC-REQUESTS.md"
	if *update {
		if err := os.WriteFile(name, []byte(supportPage()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(name); err != nil || string(have) != supportPage() {
		t.Errorf("%s is out of date (%v): run this test with -update", name, err)
	}
	seen := map[int32]bool{}
	for _, k := range table() {
		if seen[k.code] {
			t.Errorf("%d is listed twice", k.code)
		}
		seen[k.code] = true
	}
}
