package adminapi

import (
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tandemlog/tandem/pkg/client/config"
)

func TestARevocationWarnsOfWhatItLeaves(t *testing.T) {
	// A rule is written as its actions, its resource and its sources. A denial begins with "!".
	parse := func(text string) (rules []*config.Rule) {
		for rule := range strings.SplitSeq(text, "; ") {
			rule, deny := strings.CutPrefix(rule, "!")
			words := strings.Fields(rule)
			rules = append(rules,
				&config.Rule{Actions: strings.Split(words[0], ","), Resource: words[1], SourceIps: words[2:], Deny: deny})
		}
		return rules
	}
	for _, c := range []struct {
		rules, revoked string
		changed        bool
		want           string
	}{
		{"Pub,Sub Topic:a; Sub *; Pub Topic:ab", "Pub Topic:a", true, ""},
		{"Pub Topic:a", "Pub Topic:b", false, "NO_SUCH_RULE rules[0] "},
		{"Pub Topic:a", "Pub Topic:a; Pub Topic:b", true, "NO_SUCH_RULE rules[1] "},
		{"Pub Topic:a*", "Pub Topic:ab", false, "NO_SUCH_RULE rules[0] STILL_ALLOWED rules[0] "},
		{"Pub Topic:a; All * 10.0.0.0/8", "All Topic:a", true, "STILL_ALLOWED rules[0] "},
		{"Pub Topic:*; Pub Topic:a", "Pub Topic:*", true, "STILL_ALLOWED rules[0] "},
		{"Pub Topic:*; Pub Topic:a*", "Pub Topic:a*", true, "STILL_ALLOWED rules[0] "},
		{"Pub Topic:*; Pub Topic:a", "Pub Topic:a; Pub Topic:*", true, ""},
		{"Pub *; !Pub Topic:a*; Pub Topic:ab", "Pub Topic:ab", true, ""},
		{"Pub *; !Pub Topic:a", "Pub Topic:a", true, ""},
	} {
		got := ""
		for _, w := range revocationWarnings("shop", &config.Account{Rules: parse(c.rules)}, parse(c.revoked), c.changed) {
			got += w.GetCode() + " " + w.GetField() + " "
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestEachFieldOfARequestHasABehavior(t *testing.T) {
	checked := 0
	protoregistry.GlobalFiles.RangeFilesByPackage("tandem.admin.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Messages().Len() {
			m := file.Messages().Get(i)
			for j := 0; j < m.Fields().Len() && strings.HasSuffix(string(m.Name()), "Request"); j++ {
				f := m.Fields().Get(j)
				isChoice := f.ContainingOneof() != nil && !f.HasOptionalKeyword()
				if checked++; !isChoice && !proto.HasExtension(f.Options(), annotations.E_FieldBehavior) {
					t.Errorf("%s has no field_behavior", f.FullName())
				}
			}
		}
		return true
	})
	if checked == 0 {
		t.Error("no request was found")
	}
}
