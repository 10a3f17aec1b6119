package service

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/nearest"
)

// flagValues are the parsed flags.
type flagValues struct {
	config                                    string
	sets                                      []string
	checkConfig, printConfig, health, version bool
	args                                      []string
}

// defineFlags returns the flags of a service, which write their values into v.
func defineFlags[C any](spec *Spec[C], s *settings, v *flagValues) *flag.FlagSet {
	fs := flag.NewFlagSet(spec.Name, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.StringVar(&v.config, "config", "", "Reads the configuration from this YAML `file`.")
	if spec.Properties {
		fs.Lookup("config").Usage += " It may also be RocketMQ's broker.conf."
		fs.StringVar(&v.config, "c", "", "Means the same as -config `file`.")
	}
	fs.Func("set", "Sets one `key=value` of the configuration. You can repeat this flag.", func(set string) error {
		v.sets = append(v.sets, set)
		return nil
	})
	for _, key := range spec.Flags {
		fs.Func(key, s.docs[key], func(value string) error {
			v.sets = append(v.sets, key+"="+value)
			return nil
		})
	}
	fs.BoolVar(&v.checkConfig, "check-config", false, "Checks the configuration and exits.")
	fs.BoolVar(&v.printConfig, "print-config", false, "Prints every key with its meaning and value, and exits.")
	fs.BoolVar(&v.version, "version", false, "Prints the version and exits.")
	if spec.Health != nil {
		fs.BoolVar(&v.health, "health", false, "Asks the running process whether it is alive. Exits with 0 if so, or 1.")
	}
	return fs
}

// parseFlags returns nil and an exit code when there is nothing more to do.
func parseFlags[C any](spec *Spec[C], s *settings, p *process) (*flagValues, int) {
	v := &flagValues{}
	fs := defineFlags(spec, s, v)
	err := fs.Parse(p.args)
	v.args = fs.Args()
	switch {
	case errors.Is(err, flag.ErrHelp):
		usage(spec, fs, p.stdout)
		return nil, ExitOK
	case err != nil:
		return nil, p.fail(spec.Name, ExitConfig, flagError(err, fs, s))
	case len(v.args) > 0 && !slices.ContainsFunc(spec.Commands, func(c Command[C]) bool { return c.Name == v.args[0] }):
		return nil, p.fail(spec.Name, ExitConfig, argumentError(spec, v.args[0]))
	}
	return v, ExitOK
}

// flagError says what an unknown flag may have meant.
func flagError(err error, fs *flag.FlagSet, s *settings) error {
	_, name, ok := strings.Cut(err.Error(), "flag provided but not defined: -")
	if !ok {
		return fmt.Errorf("%w; see -help", err)
	}
	if _, ok := s.byKey[name]; ok {
		return fmt.Errorf("unknown flag -%s; write -set %s=VALUE", name, name)
	}
	var names []string
	fs.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	if near := nearest.To(name, names); near != "" {
		return fmt.Errorf("unknown flag -%s; did you mean -%s?", name, near)
	}
	if near := nearest.To(name, s.keys); near != "" {
		return fmt.Errorf("unknown flag -%s; did you mean -set %s=VALUE?", name, near)
	}
	return fmt.Errorf("unknown flag -%s; see -help", name)
}

// argumentError says what an unknown command may have meant.
func argumentError[C any](spec *Spec[C], arg string) error {
	var names []string
	for _, c := range spec.Commands {
		names = append(names, c.Name)
	}
	if near := nearest.To(arg, names); near != "" {
		return fmt.Errorf("there is no command %q; did you mean %s?", arg, near)
	}
	return fmt.Errorf("unexpected argument %q; %s runs without one, see -help", arg, spec.Name)
}

func usage[C any](spec *Spec[C], fs *flag.FlagSet, w io.Writer) {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\nUsage: %s [flags]\n", spec.Summary, spec.Name)
	for _, c := range spec.Commands {
		const indent = "           "
		fmt.Fprintf(&b, "       %s [flags] %s\n", spec.Name, strings.TrimSpace(c.Name+" "+c.Args))
		b.WriteString(wrap(c.Summary, indent, indent))
	}
	b.WriteString("\nFlags:\n")
	fs.VisitAll(func(f *flag.Flag) {
		arg, about := flag.UnquoteUsage(f)
		head := fmt.Sprintf("  %-20s ", strings.TrimSpace("-"+f.Name+" "+arg))
		b.WriteString(wrap(about, head, strings.Repeat(" ", len(head))))
	})
	prefix := envPrefix(spec.Name)
	fmt.Fprintf(&b, "\nWithout a file, the defaults apply. A variable overrides the file, and -set overrides both:\n"+
		"  %sTELEMETRY_LOG_LEVEL=debug\n  -set telemetry.logLevel=debug\n"+
		"The variable %s%s names the file if -config does not.\n", prefix, prefix, configVar)
	_, _ = io.WriteString(w, b.String())
}
