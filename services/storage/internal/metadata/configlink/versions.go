package configlink

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/metadata/tableversion"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// versionTracker decides which versions of the leader's tables count as committed. It has no clock and no disk, and
// changes no message that it has been given or has returned.
type versionTracker struct {
	committed *storagev1.TablesNote    // is nil if no version is known
	local     *storagev1.TableVersions // the local config sync node's versions; nil until it has answered
	logID     uint64
	// siteGeneration is StorageRole.SiteGeneration. Versions of a later generation are of tables that this site may
	// never get.
	siteGeneration int64

	// pendingCommit are the leader's versions at pendingSince. They count as committed once slaves have had the time to
	// copy them: else the loss of a master just after a change would keep every slave from leading.
	pendingCommit *storagev1.TableVersions
	pendingSince  time.Time
	// committedSinceProbe has what commitConfirmed took since the last probe. A running probe may show older ones.
	committedSinceProbe *storagev1.TableVersions

	// A master keeps the committed version of the offsets for leaderlessTimeout, from leaderlessSince on.
	leaderlessTimeout time.Duration
	leaderlessSince   time.Time
}

// leaderlessTimeoutFactor is versionTracker.leaderlessTimeout as a multiple of ha.configSyncTimeout.
const leaderlessTimeoutFactor = 6

// observe takes the result of a probe, and the storage's role at that time.
func (n *versionTracker) observe(now time.Time, role StorageRole, f probeResult) {
	n.siteGeneration = role.SiteGeneration
	if n.logID = role.LogID; !n.isOfThisLog(n.committed) {
		n.committed = nil
	}
	if f.versions != nil {
		f.versions = tableversion.LatestPerTable(f.versions, n.committedSinceProbe)
		n.local = f.versions
	}
	n.committedSinceProbe = nil
	if role.WritableEpoch == 0 || f.nodeState.ServesConsumers {
		n.leaderlessSince = time.Time{}
	} else {
		n.dropOffsetsVersionIfLeaderless(now, role.WritableEpoch)
	}
	switch {
	case f.versions == nil || !f.nodeState.ServesConsumers:
		n.pendingCommit = nil
		return
	case f.leadsWithoutFollower:
		n.commit(role.WritableEpoch, f.versions, true)
	case n.pendingCommit == nil:
	case now.Sub(n.pendingSince) < epoch.SettleTime:
		return
	default:
		n.commit(role.WritableEpoch, n.pendingCommit, false)
	}
	n.pendingCommit, n.pendingSince = f.versions, now
}

// commitConfirmed commits the versions of an operator's change at once, because enough config sync nodes have saved
// them. No earlier probe can lower them again. It reports false if a later master has committed versions.
func (n *versionTracker) commitConfirmed(number int64, versions *storagev1.TableVersions) bool {
	if n.committed.GetEpoch() > number {
		return false
	}
	n.committedSinceProbe, n.local = tableversion.LatestPerTable(n.committedSinceProbe, versions),
		tableversion.LatestPerTable(n.local, versions)
	if n.pendingCommit != nil {
		n.pendingCommit = tableversion.LatestPerTable(n.pendingCommit, versions)
	}
	n.commit(number, tableversion.LatestPerTable(n.committed.GetVersions(), versions), n.committed.GetUnfollowed())
	return true
}

// dropOffsetsVersionIfLeaderless drops the committed version of the consumer offsets once no config sync node has led
// for leaderlessTimeout. The master may then hand over to a slave that lacks only offsets, or uncommitted changes.
// Losing those is better than letting consumers wait for ever.
func (n *versionTracker) dropOffsetsVersionIfLeaderless(now time.Time, number int64) {
	if n.leaderlessSince.IsZero() {
		n.leaderlessSince = now
	}
	if v := n.committed.GetVersions(); v != nil && now.Sub(n.leaderlessSince) >= n.leaderlessTimeout {
		rest := &storagev1.TableVersions{Topics: v.GetTopics(), Groups: v.GetGroups(), Accounts: v.GetAccounts()}
		n.commit(number, rest, false)
	}
}

// commit sets the committed versions as the master of an epoch, unless a later master has set them.
func (n *versionTracker) commit(number int64, versions *storagev1.TableVersions, unfollowed bool) {
	old := n.committed
	if versions != nil { // No probe shows which offsets were confirmed, so that version is inherited.
		inherited := &storagev1.TableVersions{ConfirmedOffsets: old.GetVersions().GetConfirmedOffsets()}
		versions = tableversion.LatestPerTable(versions, inherited)
	}
	same := old.GetEpoch() == number && old.GetLogId() == n.logID && old.GetUnfollowed() == unfollowed &&
		proto.Equal(old.GetVersions(), versions)
	if !same && old.GetEpoch() <= number {
		n.committed = &storagev1.TablesNote{
			LogId: n.logID, Epoch: number, Number: old.GetNumber() + 1, Versions: versions, Unfollowed: unfollowed,
		}
	}
}

// adoptIfNewer takes a peer's committed versions if they are newer, and reports whether they were.
func (n *versionTracker) adoptIfNewer(committed *storagev1.TablesNote) bool {
	later := cmp.Or(cmp.Compare(committed.GetEpoch(), n.committed.GetEpoch()),
		cmp.Compare(committed.GetNumber(), n.committed.GetNumber()))
	if later <= 0 || !n.isOfThisLog(committed) || epochs.GenerationOf(committed.GetEpoch()) > n.siteGeneration {
		return false
	}
	n.committed = &storagev1.TablesNote{
		LogId: committed.GetLogId(), Epoch: committed.GetEpoch(), Number: committed.GetNumber(),
		Versions: committed.GetVersions(),
	}
	return true
}

// isOfThisLog is false for the versions of another broker group, whose epochs mean nothing here.
func (n *versionTracker) isOfThisLog(committed *storagev1.TablesNote) bool {
	return n.logID == 0 || committed.GetLogId() == 0 || committed.GetLogId() == n.logID
}

// isLocalBehind reports whether the local config sync node lacks changes that a leader has had.
func (n *versionTracker) isLocalBehind() bool {
	return tableversion.FindOutdated(n.local, n.committed.GetVersions()).Any()
}

// isTooStaleToLead reports whether the local config sync node has shown that it lacks changes which a leader needs.
func (n *versionTracker) isTooStaleToLead() bool {
	lacks := tableversion.FindOutdated(n.local, n.committed.GetVersions())
	return n.local != nil && (lacks.Topics || lacks.Groups || lacks.Accounts || lacks.ConfirmedOffsets)
}

// addVersionsTo adds the committed versions to what elections know of the config sync node.
func (n *versionTracker) addVersionsTo(s epoch.ConfigSyncStatus) epoch.ConfigSyncStatus {
	s.TablesBehind, s.OffsetsEpoch = n.isLocalBehind(), n.local.GetOffsets().GetEpoch()
	// The last changes before the storage stopped may not have been recorded, and no other node has them.
	s.MayHaveUncopiedTables = n.local == nil && n.committed.GetUnfollowed()
	if v := n.committed.GetVersions(); s.SettledTables == (epoch.TablesDigest{}) { // No tables have settled yet.
		s.SettledTables.Checksum = v.GetTopics().GetSum() + v.GetGroups().GetSum()
		s.SettledTables.ChangeCount = v.GetTopics().GetCounter() + v.GetGroups().GetCounter()
	}
	return s
}

// LatestCommittedVersions returns the committed versions of the tables, or nil. The caller must not change them.
func (l *Link) LatestCommittedVersions() *storagev1.TablesNote {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.versions.committed
}

// AdoptVersions takes a peer's committed versions, which may be nil, if they are newer.
func (l *Link) AdoptVersions(committed *storagev1.TablesNote) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.versions.adoptIfNewer(committed) && l.versions.isLocalBehind() {
		l.probeNow.Send() // The last probe may be older than these versions.
	}
}

// CommitVersions commits the versions of an operator's change, as the master of an epoch. It reports false if a later
// master has committed versions. A storage without configsync.address commits none, as it could never correct them.
func (l *Link) CommitVersions(number int64, versions *storagev1.TableVersions) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.opts.ConfigSyncAddress == "" || l.versions.commitConfirmed(number, versions)
}

// GiveUpMissingChanges lets the config sync node of the master of an epoch lead with the tables that it has. wasMaster
// says that the storage had this role before: it then gives up only what it knows to be missing.
func (l *Link) GiveUpMissingChanges(number int64, wasMaster bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.opts.ConfigSyncAddress == "" || l.hasFixedRole || !l.versions.isLocalBehind() || wasMaster &&
		!l.versions.isTooStaleToLead() {
		return
	}
	l.versions.commit(number, nil, false)
	l.probeNow.Send()
	l.opts.Log.Warn("changes of the tables that this master's config sync node lacks are given up, by force")
}

// TablesBehind reports whether the config sync node lacks committed changes.
func (l *Link) TablesBehind() bool { return l.StateForElection().TablesBehind }

// NeedsPeerTablesToLead reports whether the config sync node would wait for a silent peer before it leads.
func (l *Link) NeedsPeerTablesToLead() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.hasFixedRole && l.versions.isTooStaleToLead()
}
