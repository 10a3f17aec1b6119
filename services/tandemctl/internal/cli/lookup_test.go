package cli

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

func TestAMistypedHostIsNotADeadNode(t *testing.T) {
	const addr = "mq-O:8081"
	for _, cause := range []string{"mq-O: no such host", "mq-O on 10.0.0.2:53: no such host"} {
		var said strings.Builder
		a := &app{errOut: &said, target: target{addresses: []string{addr}, variable: addrVar}}
		err := client.ErrUnreachable.WithMsg("%sdial tcp: lookup %s", grpcx.UnreachableText, cause).With("address", addr)
		a.tell(mark(err, deadNodeAdvice))
		const want = "tandemctl: the host name mq-O cannot be resolved (no such host)\n" +
			"  -> check its spelling, and whether this machine's DNS or /etc/hosts knows it\n"
		if said.String() != want {
			t.Errorf("got %q, want %q", &said, want)
		}
	}
}
