package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// The reasons why no log is chosen.
var (
	ErrNoLog = errdefs.New(errdefs.NotFound, "ARCHIVE_NO_LOG", "the archive has no such broker group or log").
			WithRemedy("check the address and the choice; `tandemctl archive list` shows what is there")
	ErrSeveralLogs = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_SEVERAL_LOGS", "the archive has several logs").
			WithRemedy("choose one with --broker or --log; `tandemctl archive list` shows their times")
)

// Source is an archive, and a choice among its contents. What is not chosen is left empty.
type Source struct {
	Bucket bucket.Bucket
	// URL is where a restored group finds the bucket if that is not its own archive. It may be empty.
	URL string
	// OpenOther, which may be nil, lets [Verify] look for a parent at another address.
	OpenOther func(url string) (bucket.Bucket, error)
	// Broker is the name of a broker group, and Log is ID, BROKER/ID or CLUSTER/BROKER/ID.
	Broker, Log string
	// Epoch is the id of the epoch whose history counts. The default is the newest.
	Epoch uint64
	// AllowDamage accepts records that were damaged before their upload, and of which the archive has no sound copy.
	AllowDamage bool
	// Patience is how long a request is repeated while the bucket is unavailable.
	Patience time.Duration
}

// Identity names a history in an archive. The ids are in hex.
type Identity struct {
	Cluster string `json:"cluster"`
	Broker  string `json:"broker"`
	Log     string `json:"log"`
	Epoch   string `json:"epoch"`
}

func identityOf(l remote.Log, epoch uint64) Identity {
	return Identity{l.Cluster, l.Broker, fmt.Sprintf("%016x", l.ID), fmt.Sprintf("%016x", epoch)}
}

// logs returns the chosen logs, of which there is at least one.
func (s Source) logs(ctx context.Context) ([]remote.Log, error) {
	b := bucket.Patient(s.Bucket, s.Patience)
	all, err := remote.Logs(ctx, b, "", s.Broker)
	if err == nil && len(all) == 0 && s.Broker != "" { // The error names the other logs.
		all, err = remote.Logs(ctx, b, "", "")
	}
	if err != nil {
		return nil, err
	}
	logs := slices.DeleteFunc(slices.Clone(all), func(l remote.Log) bool {
		return s.Broker != "" && l.Broker != s.Broker || s.Log != "" && !strings.HasSuffix("/"+l.String(), "/"+s.Log)
	})
	switch {
	case len(all) == 0:
		return nil, ErrNoLog.WithMsg("there is no archive at this address").
			WithRemedy("use the archive.url of the nodes; if it is a folder, check that it is mounted")
	case len(logs) == 0:
		return nil, ErrNoLog.With("has", all)
	}
	return logs, nil
}

func (s Source) open(l remote.Log) *remote.Archive {
	return remote.New(bucket.Patient(s.Bucket, s.Patience), l)
}

// lost reports whether an error is about an object, and not about the bucket or the disk.
func lost(err error) bool {
	return remote.Unreadable(err)
}

// distrust makes a tail or an index cover nothing. It stays as an unread index, which shows that the log went on.
// Without that, the loss of the last object would make a restore succeed with less.
func distrust(c *archive.Contents, n archive.Name) {
	delete(c.Packs, n)
	if i := slices.Index(c.Names, n); i >= 0 && n.Kind == archive.KindTail {
		c.Names[i].Kind = archive.KindIndex
	}
}

// historyOf is [archive.Contents.History] with errors for an operator.
func historyOf(l remote.Listing, epoch uint64) (epochs.History, error) {
	if epoch == 0 {
		if err := checkOneHistory(l); err != nil {
			return nil, err
		}
	}
	h, err := l.History(epoch)
	unread := errors.Is(err, archive.ErrMissing) || errors.Is(err, archive.ErrNoEpoch)
	if n, cold := coldEpoch(l, epoch); cold && unread {
		return nil, l.Damaged[n]
	}
	var ids []string
	for _, e := range l.Newest() {
		ids = append(ids, fmt.Sprintf("%016x", e.ID))
	}
	switch {
	case errors.Is(err, archive.ErrMissing):
		var earlier epochs.Key
		for _, n := range l.Names {
			if n.Kind == archive.KindEpoch && n.Epoch.Number > earlier.Number && !slices.Contains(l.Newest(), n.Epoch) {
				earlier = n.Epoch
			}
		}
		e := archive.ErrMissing.WithMsg("the object of the newest epoch is missing or damaged").With("epochs", ids)
		if earlier.ID == 0 {
			return nil, e.WithRemedy("put the object back")
		}
		return nil, e.WithRemedy("put the object back, or give up that epoch's messages with --epoch %016x", earlier.ID)
	case err != nil:
		return nil, archive.ErrNoEpoch.With("newest", ids)
	}
	return h, nil
}

// oldestFirst returns the lowest first offset of all points, or 0 if there is none.
func oldestFirst(c archive.Contents) int64 {
	first := archive.End
	for _, n := range c.Names {
		if n.Kind == archive.KindPoint {
			first = min(first, n.From)
		}
	}
	if first == archive.End {
		return 0
	}
	return first
}

// lastGoodKey is the metadata in which the rules name a time in milliseconds, and this package names it as text.
const lastGoodKey = "last_good_time"

// lastGood returns the time of the newest point that can be restored, is not later than a time, and is not bad.
func lastGood(c archive.Contents, h epochs.History, at int64, bad map[archive.Name]error) (int64, bool) {
	for {
		plan, err := c.Restore(h, at)
		switch {
		case err != nil:
			if at, err = strconv.ParseInt(errdefs.As(err).Meta[lastGoodKey], 10, 64); err != nil {
				return 0, false
			}
		case bad[plan.Point] != nil:
			at = plan.Point.Time - 1
		default:
			return plan.Point.Time, true
		}
	}
}

func timeOf(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// timeText writes a time as the option --time reads it.
func timeText(ms int64) string { return timeOf(ms).Format("2006-01-02T15:04:05.000Z") }
