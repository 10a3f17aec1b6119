package nodes

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Join is errors.Join that keeps a single error as it is.
func Join(errs ...error) error {
	var one error
	n := 0
	for _, e := range errs {
		if e != nil {
			one = e
			n++
		}
	}
	if n <= 1 {
		return one
	}
	return errors.Join(errs...)
}

// Explain turns an error of a call into one of errdefs that names the node.
func Explain(err error, addr string) error {
	err = grpcx.FromStatus(err)
	var many interface{ Unwrap() []error } // several field errors: their fields say more than an address
	e := errdefs.As(err)
	if e == nil || errors.As(err, &many) || e.Meta["address"] != "" {
		return err
	}
	return withRightAddress(e).With("address", addr)
}

// withRightAddress adds a remedy to gRPC's own error for an address at which another service listens.
func withRightAddress(e *errdefs.Error) *errdefs.Error {
	missing, isWrongService := strings.CutPrefix(e.Msg, "unknown service tandem.")
	if !isWrongService || e.Remedy != "" {
		return e
	}
	const remedy = "name the address of %s, by default with the port %d; a proxy, with the port 8081, does not serve it"
	switch service, _, _ := strings.Cut(missing, "."); service {
	case "storage":
		return e.WithRemedy(remedy, "a storage", 10911)
	case "configsync":
		return e.WithRemedy(remedy, "a config sync node", 10921)
	case "ledger":
		return e.WithRemedy(remedy, "a ledger node", 20911)
	}
	return e
}

// NotTaken returns the number on its stream from which on nothing was carried out, as the node says in the error that ended
// it; 0: it does not say so.
func NotTaken(err error) uint64 {
	e := errdefs.As(err)
	if e == nil {
		return 0
	}
	from, _ := strconv.ParseUint(e.Meta["sequence"], 10, 64) // 0 where there is none
	return from
}

// Reasons of the servers' guards.
const (
	ReasonDenied = "ACCESS_DENIED"
	reasonQuota  = "QUOTA_EXCEEDED"
)

// IsDenial reports whether a node has refused the caller's credentials or rights. All nodes have the same accounts, so
// neither another node nor another try helps.
func IsDenial(err error) bool {
	return errdefs.ClassOf(err) == errdefs.Unauthenticated || errdefs.ReasonOf(err) == ReasonDenied
}

// IsWrongService reports whether another service answers at an address. Of joined errors, all must say so. Another address may be right.
func IsWrongService(err error) bool {
	var many interface{ Unwrap() []error }
	if !errors.As(err, &many) {
		return err != nil && errdefs.ClassOf(err) == errdefs.Unimplemented
	}
	return !slices.ContainsFunc(many.Unwrap(), func(err error) bool { return !IsWrongService(err) })
}

// Backoff returns the pause before try n+1: 50 ms doubling to 2 s, of which a random half is taken off.
func Backoff(n int) time.Duration {
	const first, most = 50 * time.Millisecond, 2 * time.Second
	d := most
	if n < 6 {
		d = min(first<<n, most)
	}
	return d/2 + rand.N(d/2)
}
