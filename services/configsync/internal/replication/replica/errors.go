package replica

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrNotConfirmed says that a change is in effect at this leader, but may not survive a failover. Its metadata
// "lacking" names the peers that have not confirmed the change.
var ErrNotConfirmed = errdefs.New(errdefs.Unavailable, "CHANGE_NOT_CONFIRMED",
	"the change is in effect, but too few nodes have saved it, so a failover may undo it").
	WithRemedy("start the nodes that `tandemctl status` shows as down, and repeat the change")

func notConfirmedBy(peers []string) *errdefs.Error {
	return ErrNotConfirmed.With("lacking", strings.Join(peers, ","))
}

// UnconfirmedPeers returns the peers that an error of Await names. It returns none for nil.
func UnconfirmedPeers(err error) []string {
	if e := errdefs.As(err); e != nil && e.Meta["lacking"] != "" {
		return strings.Split(e.Meta["lacking"], ",")
	}
	return nil
}
