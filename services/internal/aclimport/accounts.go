package aclimport

import (
	"fmt"

	"github.com/tandemlog/tandem/pkg/rights"
)

// Account is an account with its secret in clear.
type Account struct {
	rights.Account

	PlainSecret string
}

// Accounts is what was read.
type Accounts struct {
	List []Account
	// Notes say where Tandem will decide otherwise than RocketMQ did.
	Notes []string
}

func (a *Accounts) notef(format string, args ...any) {
	a.Notes = append(a.Notes, fmt.Sprintf(format, args...))
}

// checkName refuses a name that would mean something else in Tandem.
func checkName(name string) error {
	if name == rights.Anonymous {
		return fmt.Errorf("an account named %s would give its rights to callers without credentials; rename it", name)
	}
	return rights.CheckName(name)
}
