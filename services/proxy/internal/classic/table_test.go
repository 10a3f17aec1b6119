package classic

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

var update = flag.Bool("update", false, "write the support page")

const pageHead = `# Requests of the classic protocol

What the proxy answers [classic clients and mqadmin](CLASSIC.md). This page is made from the table in the code:
` + "`go test ./services/proxy/internal/classic -run SupportPage -update`.\n" + `
The last column holds where [rights](RIGHTS.md) are on. Get on the cluster counts as "any right" on every name, and a
filtered answer has only the topics and groups on which the caller has any right.
`

func supportPage() string {
	var page strings.Builder
	page.WriteString(pageHead)
	for _, part := range []struct {
		title string
		kinds []kind
	}{
		{"Name server and producers", producerRequests()},
		{"Consumers", consumerRequests()},
		{"Tools", slices.Concat(messageRequests(), brokerRequests(), toolRequests())},
		{
			"Tools that change something\n\nUnless rights are enforced, these need `classic.allowAdmin`.",
			slices.Concat(changeRequests(), routeRequests()),
		},
		{"Users and ACLs\n\nThese get code 3 where rights are off. Mode `audit` enforces their right too.", accountRequests()},
		{"Not supported\n\nThese, and all that this page does not list, get code 3 at once.", unsupportedRequests()},
	} {
		fmt.Fprintf(&page, "\n## %s\n\n| code | request | for | needs |\n|---|---|---|---|\n", part.title)
		for _, k := range part.kinds {
			about := k.about
			if k.handle == nil && k.instead != "" {
				about += "; use `tandemctl " + k.instead + "`"
			}
			fmt.Fprintf(&page, "| %d | %s | %s | %s |\n", k.code, k.name, about, k.right.text)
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

func TestNoRequestIsServedWithoutARight(t *testing.T) {
	if _, err := byCode(table()); err != nil {
		t.Error(err)
	}
	if _, err := byCode(append(table(), kind{code: 1, name: "NEW"})); !errors.Is(err, authz.ErrNoRight) {
		t.Errorf("a request without a right: %v", err)
	}
}
