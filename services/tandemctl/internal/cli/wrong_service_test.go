package cli

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
)

func TestAProxyThatHangsUpIsNotTakenForAMistakeInTLS(t *testing.T) {
	hungUp := client.ErrUnreachable.WithMsg("error reading server preface: EOF").WithRemedy("the server speaks TLS")
	for address, want := range map[string]string{"mq-0:8081": "status --addr mq-0:10911", "mq-0:10911": "TLS"} {
		if _, advice := explain(hungUp.With("address", address)); !strings.Contains(advice[0], want) {
			t.Errorf("the advice for %s is %q", address, advice)
		}
	}
}
