package follow

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
)

// What keeps a process from having the cluster's document.
var (
	// ErrCopyDamaged: the saved copy cannot be read, and no source has replaced it.
	ErrCopyDamaged = errdefs.New(errdefs.DataLoss, "RIGHTS_COPY_DAMAGED", "the saved accounts cannot be read").
			WithRemedy("start a node that has them, or give an export or another process's copy to `tandemctl rights import`")
	// ErrUnsaved: the disk has not taken the copy.
	ErrUnsaved = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_NOT_SAVED", "the accounts cannot be saved").
			WithRemedy("make room on the disk")
	// ErrFile: rights.file cannot be used.
	ErrFile = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_FILE_REFUSED", "rights.file is not used").
		WithRemedy("write it again with `tandemctl rights export`")
	// ErrOtherID: a source has accounts that were created apart from this process's accounts.
	ErrOtherID = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_OTHER_ID", "the source has accounts of another origin").
			WithRemedy("give all broker groups the same rights.home; then stop the processes that have the wrong accounts, " +
			"and remove their files tandem/rights and config/tandem/rights")
	// ErrOlder: the home has an older version than a process.
	ErrOlder = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_OLDER", "the source has an older version of the accounts").
			WithRemedy("give the file tandem/rights of the newest process, or an export, to " +
			"`tandemctl rights import --replace`")
	// ErrSeveralHomes: several broker groups take themselves for the home.
	ErrSeveralHomes = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_SEVERAL_HOMES",
		"several broker groups keep accounts").
		WithRemedy("set rights.home of all config sync nodes to the config sync nodes of one broker group")
	// ErrNoHome: no node that a config sync node follows is of the home.
	ErrNoHome = errdefs.New(errdefs.FailedPrecondition, "RIGHTS_NO_HOME",
		"no source takes its broker group for the home").
		WithRemedy("give all config sync nodes the same rights.home, with addresses as the home's nodes advertise them")
	// ErrNoSource: no source answers, or none is configured.
	ErrNoSource = errdefs.New(errdefs.Unavailable, "RIGHTS_NO_SOURCE", "changes of accounts do not reach this process").
			WithRemedy("start its config sync nodes, with rights on and the same cluster key")
)

// patience is how long all sources may be silent before that is a problem.
const patience = 5 * time.Second

func otherID(held *rights.Document, offered rights.Version) error {
	if held == nil || held.Version.ID == "" || offered.ID == "" || held.Version.ID == offered.ID {
		return nil
	}
	return ErrOtherID.With("id", held.Version.ID).With("other_id", offered.ID)
}

func older(held *rights.Document, offered rights.Version) error {
	if held == nil {
		return ErrOlder.With("offered", offered)
	}
	return ErrOlder.With("version", held.Version).With("offered", offered)
}

// withoutRemedy is for a cause whose wrapper has the better one.
func withoutRemedy(err error) error {
	if e := errdefs.As(err); e != nil && !errors.Is(err, ErrOtherID) {
		return e.WithRemedy("")
	}
	return err
}

// SetProblem adds a problem of the leader to the process's problems; nil: it has none.
func (f *Follower) SetProblem(err error) {
	f.sources.mu.Lock()
	defer f.sources.mu.Unlock()
	f.sources.ofLeader = err
}

// showProblems hands the problems to the guard's status, and logs those whose reasons are not among the logged ones.
func (f *Follower) showProblems(logged map[string]bool) map[string]bool {
	f.mu.Lock()
	all := []error{f.damaged, f.unsaved}
	f.mu.Unlock()
	var shown []error
	reasons := map[string]bool{}
	for _, err := range append(all, f.sourceProblems()...) {
		if reason := errdefs.ReasonOf(err); err != nil && !reasons[reason] {
			shown, reasons[reason] = append(shown, err), true
			if !logged[reason] {
				f.o.Log.Warn("the accounts may be out of date", slog.String("reason", reason), slog.Any("error", err))
			}
		}
	}
	if len(logged) > 0 && len(reasons) == 0 {
		f.o.Log.Info("the accounts are up to date again")
	}
	f.o.Guard.SetProblem(errors.Join(shown...))
	return reasons
}

func (f *Follower) sourceProblems() []error {
	isHome, leads := f.home()
	s := &f.sources
	s.mu.Lock()
	defer s.mu.Unlock()
	all := []error{s.fileErr, s.ofLeader}
	var failure error
	var answered, answers, newest time.Time
	for _, addr := range slices.Sorted(maps.Keys(s.byAddress)) {
		one := s.byAddress[addr]
		all = append(all, one.refused)
		if one.said != nil {
			answers = time.Now()
		} else if one.err != nil {
			failure = withoutRemedy(one.err)
		}
		answered, newest = latest(answered, one.answered), latest(newest, one.began)
	}
	switch homes := s.homes(); {
	case f.o.Section.File != "" || leads || isHome && len(s.byAddress) == 0:
	case len(s.byAddress) == 0:
		all = append(all, ErrNoSource.WithRemedy("set rights.source or rights.file"))
	case answers.IsZero() && time.Since(latest(answered, newest)) > patience:
		all = append(all, ErrNoSource.Wrap(failure))
	case len(homes) > 1:
		all = append(all, ErrSeveralHomes.With("homes", strings.Join(homes, ",")))
	case len(homes) == 0 && !answers.IsZero() && f.o.Role != nil && !isHome && time.Since(newest) > patience:
		all = append(all, ErrNoHome)
	}
	return all
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func (f *Follower) home() (isHome, leads bool) {
	if f.o.Role == nil {
		return false, false
	}
	return f.o.Role.Home()
}
