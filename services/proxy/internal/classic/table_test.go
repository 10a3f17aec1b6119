package classic_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/proxy/internal/classic"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/mqadmin"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
)

var update = flag.Bool("update", false, "write the support page")

const pageHead = `# Requests of the classic protocol

This page lists the requests of [classic clients and mqadmin](compatibility.md) that Tandem's proxy answers. The page is
generated from the code by ` + "`go test ./services/proxy/internal/classic -run SupportPage -update`.\n" + `
Each request has its code, its name, and its purpose or the mqadmin command that sends it. The column "Needs"
names the ACL permissions that the caller needs when [ACLs](../guides/acl.md) are on. That column uses these terms:

- "An account" means that the caller must have valid credentials.
- "Super" means that the caller must have an administrator's account.
- "Any right" on a topic or consumer group means that any one permission on that topic or group is enough. The
  cluster-wide Get permission counts as "any right" on every topic and consumer group.
- "The answer is filtered" means that the response lists only the topics and consumer groups on which the caller has a
  permission.
- TOOLS_CONSUMER is the consumer group that mqadmin uses to read messages.
`

func allRequests() []requests.Type {
	return slices.Concat(classic.ProducerRequestTypes(), classic.ConsumerRequestTypes(),
		new(mqadmin.Handlers).RequestTypes())
}

func supportPage() string {
	var reading, changing, accounts, unsupported []requests.Type
	for _, k := range new(mqadmin.Handlers).RequestTypes() {
		switch {
		case !k.IsSupported():
			unsupported = append(unsupported, k)
		case k.IsAdminChange:
			changing = append(changing, k)
		case strings.HasPrefix(k.Name, "AUTH_"):
			accounts = append(accounts, k)
		default:
			reading = append(reading, k)
		}
	}
	var page strings.Builder
	page.WriteString(pageHead)
	for _, part := range []struct {
		title string
		kinds []requests.Type
	}{
		{"Name server and producers", classic.ProducerRequestTypes()},
		{"Consumers", classic.ConsumerRequestTypes()},
		{"Tools", reading},
		{
			"Tools that change something\n\nIf ACLs are not enforced, the proxy refuses these requests " +
				"unless you set\n`proxy.classic.allowAdmin: true`.",
			changing,
		},
		{
			"Users and ACLs\n\nIf ACLs are off, the proxy answers these requests with the error code 3 " +
				"(not supported).\nIf ACLs are on, these requests need a Super account.\n" +
				"Tandem enforces this even with `rights.mode: audit`, which otherwise only logs missing permissions.",
			accounts,
		},
	} {
		fmt.Fprintf(&page, "\n## %s\n\n| Requests | Needs |\n|---|---|\n", part.title)
		writeGroups(&page, "| %s | %s |\n", part.kinds, func(k requests.Type) string { return k.Right.Doc })
	}
	page.WriteString("\n## Not supported\n\nFor a caller with an account, the proxy answers these requests with the " +
		"error code 3 (not supported).\nIt gives the same answer to every request that this page does not list.\n\n")
	writeGroups(&page, "- %s: %s.\n", unsupported, func(k requests.Type) string { return k.UnsupportedAdvice })
	return page.String()
}

// writeGroups writes the requests that have the same text together, at most five in a line.
func writeGroups(
	page *strings.Builder, format string, kinds []requests.Type, textOf func(requests.Type) string,
) {
	var texts []string
	byText := map[string][]string{}
	for _, k := range kinds {
		text := textOf(k)
		if byText[text] == nil {
			texts = append(texts, text)
		}
		byText[text] = append(byText[text], fmt.Sprintf("%d %s (%s)", k.Code, k.Name, k.About))
	}
	for _, text := range texts {
		for line := range slices.Chunk(byText[text], 5) {
			fmt.Fprintf(page, format, strings.Join(line, ",<br> "), text)
		}
	}
}

// TestTheSupportPage checks that the page matches the table. The flag -update writes it.
func TestTheSupportPage(t *testing.T) {
	const name = "../../../../deploy/docs/reference/classic-requests.md"
	if *update {
		if err := os.WriteFile(name, []byte(supportPage()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(name); err != nil || string(have) != supportPage() {
		t.Errorf("%s is out of date (%v): run this test with -update", name, err)
	}
	seen := map[int32]bool{}
	for _, k := range allRequests() {
		if seen[k.Code] {
			t.Errorf("%d is listed twice", k.Code)
		}
		seen[k.Code] = true
		if !k.IsSupported() && !strings.Contains(k.UnsupportedError(k.Code).Error(), "`tandemctl ") {
			t.Errorf("the refusal of %s names no replacement", k.Name)
		}
	}
}

func TestNoRequestIsServedWithoutARight(t *testing.T) {
	if err := new(classic.Server).AddRequestTypes(allRequests()); err != nil {
		t.Error(err)
	}
	withNew := append(allRequests(), requests.Type{Code: 1, Name: "NEW"})
	if err := new(classic.Server).AddRequestTypes(withNew); !errors.Is(err, authz.ErrNoRight) {
		t.Errorf("a request without a right: %v", err)
	}
}
