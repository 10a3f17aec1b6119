package rig

import (
	"errors"
	"flag"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
)

// WithForm defines the flag -form.
func (r *Run) WithForm() *Run {
	flag.Func("form", "services (default), broker, or mixed: even nodes are brokers", func(s string) error {
		r.Form = cluster.Form(slices.Index([]string{"services", "broker", "mixed"}, s))
		if r.Form < 0 {
			return errors.New("use services, broker or mixed")
		}
		return nil
	})
	return r
}

// ScenesFlag defines the flag -scenes, and returns a function for the chosen names. Its default is all or nothing.
func ScenesFlag(byDefault string, all ...string) (chosen func() []string) {
	list := flag.String("scenes", byDefault, "all, or some of "+strings.Join(all, ","))
	return func() []string {
		if *list == "all" {
			return all
		}
		names := strings.FieldsFunc(*list, func(r rune) bool { return r == ',' })
		must.Hold(len(names) > 0 || byDefault == "", "-scenes is empty")
		for _, name := range names {
			must.Hold(slices.Contains(all, name), "there is no scene %q; there are %s", name, strings.Join(all, ","))
		}
		return names
	}
}

// Scenes plays scenes one after the other, each on a stage of its name.
func (r *Run) Scenes(names []string, play func(name string, l *cluster.Launcher)) {
	for _, name := range names {
		r.Say("scene %s", name)
		must.In("scene "+name, func() { r.Stage(name, func(l *cluster.Launcher) { play(name, l) }) })
	}
}
