package app

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

func TestRightsOnlyTestMessagesAreAudited(t *testing.T) {
	t.Parallel()
	keys, file := rightstest.New(t), filepath.Join(t.TempDir(), "audit.jsonl")
	n := alone(t, func(c *Config) {
		c.Rights = keys.Section(authz.Enforce)
		c.Rights.AuditFile = file
	}).start().as(authz.Root(keys.Keys)).awaitWritable()
	n.app.rights.Install(keys.Document(keys.Account("app", "All *")))
	for _, account := range []string{"app", rightstest.Admin} {
		n.as(rightstest.As(account)).put([]byte("ordinary"))
		n.put([]byte("by hand"), func(r *storagev1.PutRequest) {
			r.Message.Topic, r.Message.Properties = "tried", map[string]string{rocketmq.PropertyTestMessage: "console"}
		})
		data, err := os.ReadFile(file)
		if text := string(data); err != nil || strings.Count(text, `"account":"`+account+`"`) != 1 ||
			strings.Count(text, `"resource":"Topic:tried"`) != strings.Count(text, "\n") {
			t.Errorf("as %s: %v\n%s", account, err, text)
		}
	}
}
