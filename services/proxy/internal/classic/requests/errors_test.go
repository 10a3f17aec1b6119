package requests

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
)

func TestAnAnswerHasNoAdviceForTandemsOwnClient(t *testing.T) {
	err := client.ErrOutcomeUnknown.Wrap(client.ErrUnreachable.WithRemedy("set the TLS settings"))
	got := RemarkOf(err)
	if strings.Contains(got, "Resend") || strings.Contains(got, "TLS") || !strings.Contains(got, "duplicate") {
		t.Errorf("the application reads %q", got)
	}
}
