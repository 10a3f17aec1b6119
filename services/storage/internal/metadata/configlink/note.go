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

// notes decides what the storage notes of the leader's tables. It has no clock and no disk, and changes no message
// that it has been given or has returned.
type notes struct {
	note  *storagev1.TablesNote    // nil: none
	own   *storagev1.TableVersions // of the local config sync node; nil: it has not answered since the start
	logID uint64
	// generation is Role.Generation. A note of a later one is about tables that this site may never get.
	generation int64

	// settling are the leader's versions at the time since. They are noted once slaves have had the time to copy them:
	// else the loss of a master just after a change would keep every slave from leading.
	settling *storagev1.TableVersions
	since    time.Time
	// raised has the versions that raise has noted since the last probe. The probe under way may show older ones.
	raised *storagev1.TableVersions

	// patience is for how long a master without a leader keeps its full note, from leaderless on.
	patience   time.Duration
	leaderless time.Time
}

// offsetPatience is notes.patience as a multiple of ha.configSyncTimeout.
const offsetPatience = 6

// observe takes a probe, and what the storage was then.
func (n *notes) observe(now time.Time, role Role, f finding) {
	n.generation = role.Generation
	if n.logID = role.LogID; !n.related(n.note) {
		n.note = nil
	}
	if f.versions != nil {
		f.versions = tableversion.Later(f.versions, n.raised)
		n.own = f.versions
	}
	n.raised = nil
	if role.Epoch == 0 || f.probe.Serves {
		n.leaderless = time.Time{}
	} else {
		n.awaitLeader(now, role.Epoch)
	}
	switch {
	case f.versions == nil || !f.probe.Serves:
		n.settling = nil
		return
	case f.unfollowed:
		n.make(role.Epoch, f.versions, true)
	case n.settling == nil:
	case now.Sub(n.since) < epoch.SettleTime:
		return
	default:
		n.make(role.Epoch, n.settling, false)
	}
	n.settling, n.since = f.versions, now
}

// raise notes the versions of an operator's change at once, because enough config sync nodes have saved them. No
// earlier probe can lower them again. It reports false if a later master has made the note.
func (n *notes) raise(number int64, versions *storagev1.TableVersions) bool {
	if n.note.GetEpoch() > number {
		return false
	}
	n.raised, n.own = tableversion.Later(n.raised, versions), tableversion.Later(n.own, versions)
	if n.settling != nil {
		n.settling = tableversion.Later(n.settling, versions)
	}
	n.make(number, tableversion.Later(n.note.GetVersions(), versions), n.note.GetUnfollowed())
	return true
}

// awaitLeader takes the version of the consumers' commits out of the note once no config sync node has led for
// n.patience. The master may then hand over to a slave that lacks only commits, or changes that came too late for the
// note. Losing those is better than letting consumers wait for ever.
func (n *notes) awaitLeader(now time.Time, number int64) {
	if n.leaderless.IsZero() {
		n.leaderless = now
	}
	if v := n.note.GetVersions(); v != nil && now.Sub(n.leaderless) >= n.patience {
		rest := &storagev1.TableVersions{Topics: v.GetTopics(), Groups: v.GetGroups(), Accounts: v.GetAccounts()}
		n.make(number, rest, false)
	}
}

// make replaces the note by one of the master of an epoch, unless a later master has made it.
func (n *notes) make(number int64, versions *storagev1.TableVersions, unfollowed bool) {
	old := n.note
	if versions != nil { // No probe shows which offsets were confirmed, so each note inherits that.
		inherited := &storagev1.TableVersions{ConfirmedOffsets: old.GetVersions().GetConfirmedOffsets()}
		versions = tableversion.Later(versions, inherited)
	}
	same := old.GetEpoch() == number && old.GetLogId() == n.logID && old.GetUnfollowed() == unfollowed &&
		proto.Equal(old.GetVersions(), versions)
	if !same && old.GetEpoch() <= number {
		n.note = &storagev1.TablesNote{
			LogId: n.logID, Epoch: number, Number: old.GetNumber() + 1, Versions: versions, Unfollowed: unfollowed,
		}
	}
}

// learn takes a peer's note, and reports whether it has replaced the local one.
func (n *notes) learn(note *storagev1.TablesNote) bool {
	later := cmp.Or(cmp.Compare(note.GetEpoch(), n.note.GetEpoch()), cmp.Compare(note.GetNumber(), n.note.GetNumber()))
	if later <= 0 || !n.related(note) || epochs.GenerationOf(note.GetEpoch()) > n.generation {
		return false
	}
	n.note = &storagev1.TablesNote{
		LogId: note.GetLogId(), Epoch: note.GetEpoch(), Number: note.GetNumber(), Versions: note.GetVersions(),
	}
	return true
}

// related is false for the note of another broker group, whose epochs say nothing here.
func (n *notes) related(note *storagev1.TablesNote) bool {
	return n.logID == 0 || note.GetLogId() == 0 || note.GetLogId() == n.logID
}

// behind reports whether the local config sync node lacks changes that a leader has had.
func (n *notes) behind() bool { return tableversion.Compare(n.own, n.note.GetVersions()).Any() }

// waits reports whether the local config sync node has shown that it lacks changes which keep it from leading.
func (n *notes) waits() bool {
	lacks := tableversion.Compare(n.own, n.note.GetVersions())
	return n.own != nil && (lacks.Topics || lacks.Groups || lacks.Accounts || lacks.ConfirmedOffsets)
}

// describe adds the note to what elections know of the config sync node.
func (n *notes) describe(s epoch.ConfigSync) epoch.ConfigSync {
	s.Behind = n.behind()
	// The last changes before the storage's end were not noted, and no other node has them.
	s.Unknown = n.own == nil && n.note.GetUnfollowed()
	if v := n.note.GetVersions(); s.Settled == (epoch.Tables{}) { // for slaves of release 4, which compare no note
		s.Settled.Sum = v.GetTopics().GetSum() + v.GetGroups().GetSum()
		s.Settled.Changes = v.GetTopics().GetCounter() + v.GetGroups().GetCounter()
	}
	return s
}

// Note returns the note of the leader's tables, or nil. The caller must not change it.
func (l *Link) Note() *storagev1.TablesNote {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.notes.note
}

// Learn takes the note of a peer, which may be nil.
func (l *Link) Learn(note *storagev1.TablesNote) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.notes.learn(note) && l.notes.behind() {
		l.probeNow.Send() // the last probe may be older than the note
	}
}

// Raise adds the versions of an operator's change to the note of the master of an epoch. It reports false if a later
// master has made the note. A storage without configsync.address makes no note, as it could never correct one.
func (l *Link) Raise(number int64, versions *storagev1.TableVersions) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.o.Address == "" || l.notes.raise(number, versions)
}

// GiveUp lets the config sync node of the master of an epoch lead with the tables that it has. wasMaster says
// that the storage had this role before: it then gives up only what it knows to be missing.
func (l *Link) GiveUp(number int64, wasMaster bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.o.Address == "" || l.fixed || !l.notes.behind() || wasMaster && !l.notes.waits() {
		return
	}
	l.notes.make(number, nil, false)
	l.probeNow.Send()
	l.o.Log.Warn("changes of the tables that this master's config sync node lacks are given up, by force")
}

// Behind reports whether the config sync node lacks changes that are in the note.
func (l *Link) Behind() bool { return l.ConfigSync().Behind }

// Waits reports whether the config sync node would wait for a silent peer before it leads.
func (l *Link) Waits() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.fixed && l.notes.waits()
}
