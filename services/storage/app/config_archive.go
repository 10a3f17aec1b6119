package app

import (
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
)

// Archive are the keys of the archive in object storage. It is off unless URL is set.
type Archive struct {
	URL             string        `yaml:"url"`
	CredentialsFile string        `yaml:"credentialsFile"`
	Interval        time.Duration `yaml:"interval"`
	Keep            Hours         `yaml:"keep"`
	RestoreWindow   Hours         `yaml:"restoreWindow"`
	BacklogRate     service.Size  `yaml:"backlogRate"`
	// Hour is how long an hour of expiry lasts in a simulation. No key sets it, and 0 is a real hour.
	Hour time.Duration `yaml:"-"`
}

func defaultArchive() Archive {
	return Archive{Interval: 5 * time.Second, RestoreWindow: Hours(7 * 24 * time.Hour), BacklogRate: 32 << 20}
}

// Validate checks the keys. It refuses an address that has a password, so a valid one may be shown.
func (a *Archive) Validate() error {
	if err := bucket.CheckURL(a.URL); a.URL != "" && err != nil {
		return errdefs.As(err).WithField("archive.url")
	}
	switch {
	case a.Interval < 100*time.Millisecond || a.Interval > 10*time.Minute:
		return errdefs.Invalid("archive.interval", "%v is not within 100ms and 10m", a.Interval)
	case a.Keep < 0:
		return errdefs.Invalid("archive.keep", "%v is negative", a.Keep).WithRemedy("0 stands for fileReservedTime")
	case a.RestoreWindow < Hours(time.Hour):
		return errdefs.Invalid("archive.restoreWindow", "%v is below 1h", a.RestoreWindow)
	case a.BacklogRate != 0 && a.BacklogRate < 1<<10:
		return errdefs.Invalid("archive.backlogRate", "%d bytes in a second are below 1KiB", a.BacklogRate).
			WithRemedy("write a unit, such as 32MiB; 0 means no limit")
	}
	return nil
}
