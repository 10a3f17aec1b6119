package rights

import (
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors of a caller's identity and rights.
var (
	// ErrNoCredentials: the call has none, and there is no account for such callers.
	ErrNoCredentials = errdefs.New(errdefs.Unauthenticated, "NO_CREDENTIALS", "the call has no credentials").
				WithRemedy("give the client an account and its secret; tandemctl reads TANDEMCTL_ACCOUNT and TANDEMCTL_SECRET")
	// ErrBadCredentials has one text for all causes, so that it does not reveal which accounts exist.
	ErrBadCredentials = errdefs.New(errdefs.Unauthenticated, "BAD_CREDENTIALS",
		"the account is unknown or disabled, or the secret is wrong").WithRemedy("check the access key and the secret")
	// ErrWrongKey: a node or root has a cluster key that this process does not list.
	ErrWrongKey = errdefs.New(errdefs.Unauthenticated, "WRONG_CLUSTER_KEY", "the caller has another cluster key").
			WithRemedy("give every process the same rights.keyFile")
	// ErrKeyRemoved ends a node's stream that was opened with a cluster key which this process no longer lists.
	ErrKeyRemoved = errdefs.New(errdefs.Unavailable, "KEY_REMOVED",
		"the stream was opened with a cluster key that has been removed").WithRemedy("try again")
	// ErrNotLoaded: the process has no document yet, and serves only nodes and root.
	ErrNotLoaded = errdefs.New(errdefs.Unavailable, "RIGHTS_NOT_LOADED", "this process has not loaded the accounts yet").
			WithRemedy("try again; if it lasts, see tandemctl rights status").WithRetry(200 * time.Millisecond)
	// ErrDenied: the account lacks a right. Metadata: account, action, resource.
	ErrDenied = errdefs.New(errdefs.PermissionDenied, "ACCESS_DENIED", "access is denied")
)

// Errors of documents and their changes.
var (
	// ErrNoAccount: no account has the name. Only admins see it.
	ErrNoAccount = errdefs.New(errdefs.NotFound, "ACCOUNT_NOT_FOUND", "there is no such account").
			WithRemedy("see tandemctl account list")
	// ErrAccountExists: the name is taken.
	ErrAccountExists = errdefs.New(errdefs.AlreadyExists, "ACCOUNT_EXISTS", "the account exists").
				WithRemedy("update it, or choose another name")
	// ErrLastAdmin: the change would leave no enabled Super account.
	ErrLastAdmin = errdefs.New(errdefs.FailedPrecondition, "LAST_ADMIN", "this would lock out the last admin").
			WithRemedy("first create another Super account")
	// ErrRuleConflict: see Account.Grant.
	ErrRuleConflict = errdefs.New(errdefs.FailedPrecondition, "RULE_CONFLICT",
		"the account has a rule on this resource with another decision or other sources")
	// ErrRuleDenies: see Account.CheckRevoke.
	ErrRuleDenies = errdefs.New(errdefs.FailedPrecondition, "RULE_DENIES",
		"the rule on this resource is a denial, so to revoke it would allow more")
	// ErrNoEffect: see Account.CheckDenial.
	ErrNoEffect = errdefs.New(errdefs.FailedPrecondition, "DENIAL_WITHOUT_EFFECT", "the denial would have no effect")
	// ErrTooLarge: the document would exceed MaxDocument.
	ErrTooLarge = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_TOO_LARGE", "the accounts and rules exceed 4 MiB").
			WithRemedy("replace rules on single names by rules on prefixes")
	// ErrDamaged: the bytes are no document.
	ErrDamaged = errdefs.New(errdefs.DataLoss, "RIGHTS_DAMAGED", "the rights document cannot be read").
			WithRemedy("take a copy from another node, or from tandemctl rights export")
)
