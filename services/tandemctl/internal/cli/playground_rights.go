package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/tandemctl/internal/playground"
)

// introduceAdmin prints the credentials of the playground's admin.
func (p *play) introduceAdmin(w io.Writer) {
	if p.Rights {
		sayf(w, "  export %s=%s\n  export %s=%s\n", accountVar, playground.Admin, secretVar, errdefs.ShellWord(p.Secret))
	}
}

// introduceRights prints what to try with accounts.
func (p *play) introduceRights(w io.Writer) {
	if !p.Rights || len(p.ConfigSyncs) == 0 {
		return
	}
	sayf(w, "  secret=$(%[1]s account create shop)\n"+
		"  %[2]s=shop %[3]s=$secret %[1]s put --topic orders denied\n  %[1]s rights denials\n"+
		"  %[1]s rights grant shop --action Pub --resource Topic:orders\n  %[1]s rights status\n\n",
		p.a.name(), accountVar, secretVar)
}

// withCredentials gives the example programs the admin's credentials.
func (p *play) withCredentials(programs string) string {
	if !p.Rights {
		return programs
	}
	pair := fmt.Sprintf("(%q, %q)", playground.Admin, p.Secret)
	return strings.NewReplacer("Credentials()", "Credentials"+pair, "ClientConfiguration.newBuilder()",
		"ClientConfiguration.newBuilder()\n    .setCredentialProvider(new StaticSessionCredentialsProvider"+pair+")\n    ").
		Replace(programs)
}
