package app

import "github.com/tandemlog/tandem/pkg/errdefs"

func checkCongestion(name string) error {
	if name != "" {
		return errdefs.Invalid("ha.congestionControl", "can be set only on Linux").WithRemedy("leave it empty")
	}
	return nil
}
