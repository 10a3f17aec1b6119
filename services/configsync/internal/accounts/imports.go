package accounts

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/textfile"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

// ImportRights implements RightsService.
func (k *Service) ImportRights(
	ctx context.Context, req *configsyncv1.ImportRightsRequest,
) (*configsyncv1.ImportRightsResponse, error) {
	actor, err := actorOf(ctx, req.GetOnBehalfOf())
	if err != nil {
		return nil, err
	}
	if _, leads := k.Home(); !leads {
		on := proto.CloneOf(req)
		on.OnBehalfOf, on.Forwarded = actor, true
		return forward(ctx, k, req.GetForwarded(), configsyncv1.RightsServiceClient.ImportRights, on)
	}
	from, err := k.readExport(req.GetDocument())
	if err != nil {
		return nil, err
	}
	t, err := k.beginTx(ctx)
	if err != nil {
		return nil, err
	}
	resp := &configsyncv1.ImportRightsResponse{}
	next, err := t.importFrom(ctx, from, req, resp)
	if !req.GetDryRun() && errdefs.ClassOf(err) != errdefs.Unavailable {
		audit(ctx, actor, fmt.Sprintf("import version %v of %s: add %v, replace %v, delete %v",
			from.Version, from.Version.ID, resp.GetAdded(), resp.GetReplaced(), resp.GetDeleted()), err)
	}
	t.end()
	if err == nil && !req.GetDryRun() && next.Version.ID != "" {
		err = t.confirmationError(k.o.Replica.Await(ctx, replica.AccountChange))
	}
	if err != nil {
		return nil, err
	}
	resp.Version = versionToProto(next.Version)
	return resp, nil
}

func (k *Service) readExport(file []byte) (*rights.Document, error) {
	text, err := textfile.Decode(file)
	d, damage := rights.DecodeFile([]byte(text))
	if err = cmp.Or(err, damage); err != nil {
		return nil, errdefs.Invalid("document", "is no intact export").Wrap(err)
	}
	if d.Version.ID == "" {
		return nil, errdefs.Invalid("document", "was exported before there were accounts")
	}
	for i := range d.Accounts {
		a := &d.Accounts[i]
		if _, ok := k.guard.Keys().Unseal(a.Name, a.Secret); !ok && len(a.Secret) > 0 {
			return nil, errdefs.Invalid("document", "no cluster key of this node opens the secret of %s", a.Name).
				WithRemedy("add the key of the export as the last line of rights.keyFile, until the import is done")
		}
	}
	return d, nil
}

// importFrom merges an export into a version that every process with this document's id accepts. So an import also ends
// the states in which changes are refused.
func (t *leaderTx) importFrom(
	ctx context.Context, from *rights.Document, req *configsyncv1.ImportRightsRequest,
	resp *configsyncv1.ImportRightsResponse,
) (*rights.Document, error) {
	if _, err := t.takeOver(ctx); err != nil {
		return nil, err
	}
	held := t.guard.Document()
	base := held
	if idOf(held) == "" {
		base = &rights.Document{Version: from.Version}
	}
	resp.HomeWasEmpty = idOf(held) == ""
	if newest := t.newestVersion(base.Version); newest.ID == from.Version.ID && newest.Counter > from.Version.Counter {
		resp.LaterChanges = newest.Counter - from.Version.Counter
	}
	if req.GetReplace() {
		listRestoredAccess(base, from, t.guard.Keys(), resp)
	}
	next, _, err := base.Change(func(d *rights.Document) error {
		merge(d, from, req.GetReplace(), resp)
		d.Reseal(t.guard.Keys())
		return nil
	})
	if err != nil || req.GetDryRun() {
		return base, err
	}
	t.raiseVersion(next, from.Version)
	if err := t.publish(held, next); err != nil {
		return nil, err
	}
	t.polledEpoch = t.epoch
	return next, nil
}

// raiseVersion makes this group the home of d. Unless d is this group's newest version already, its next one begins an
// epoch above all known ones: a process that is away may have more versions of those.
func (t *leaderTx) raiseVersion(d *rights.Document, imported rights.Version) {
	newest := t.newestVersion(d.Version)
	if imported.ID == newest.ID && imported.Compare(newest) > 0 {
		newest = imported
	}
	if epoch := t.versionEpoch(d); d.Home != t.o.Follow.Group || newest != d.Version || newest.Epoch > epoch {
		d.EpochBase += max(newest.Epoch+1, epoch) - epoch
	}
	d.Home, d.Version.Counter = t.o.Follow.Group, max(d.Version.Counter, newest.Counter)
}

// newestVersion returns the highest of a version and those that other processes have of the same accounts.
func (t *leaderTx) newestVersion(own rights.Version) rights.Version {
	for _, p := range t.followers.list(false) {
		if v := follow.VersionIn(p); v != nil && v.ID == own.ID && v.Compare(own) > 0 {
			own = *v
		}
	}
	return own
}

// listRestoredAccess lists the accounts of d that the import would enable, or to which it would add a secret.
func listRestoredAccess(d, from *rights.Document, keys *rights.Keys, resp *configsyncv1.ImportRightsResponse) {
	before, after := rights.Compile(d, keys), rights.Compile(from, keys)
	for _, a := range d.Accounts {
		next, err := after.ByName(a.Name)
		if err != nil {
			continue
		}
		present, disabled := before.ByName(a.Name)
		isNew := func(secret []byte) bool {
			return !slices.ContainsFunc(present.Secrets(), func(known []byte) bool { return bytes.Equal(known, secret) })
		}
		if disabled != nil {
			resp.Enabled = append(resp.Enabled, a.Name)
		} else if slices.ContainsFunc(next.Secrets(), isNew) {
			resp.OtherSecrets = append(resp.OtherSecrets, a.Name)
		}
	}
}

func merge(d, from *rights.Document, replace bool, resp *configsyncv1.ImportRightsResponse) {
	for _, a := range slices.Clone(d.Accounts) {
		if _, err := from.Account(a.Name); replace && err != nil {
			d.Remove(a.Name)
			resp.Deleted = append(resp.Deleted, a.Name)
		}
	}
	var added []rights.Account
	for _, a := range from.Accounts {
		switch present, err := d.Account(a.Name); {
		case err != nil:
			added, resp.Added = append(added, a), append(resp.Added, a.Name)
		case replace && encode(present) != encode(&a):
			*present, resp.Replaced = a, append(resp.Replaced, a.Name)
		default:
			resp.Kept = append(resp.Kept, a.Name)
		}
	}
	d.Accounts = append(d.Accounts, added...)
	slices.SortFunc(d.Accounts, func(a, b rights.Account) int { return strings.Compare(a.Name, b.Name) })
}
