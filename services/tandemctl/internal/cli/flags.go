package cli

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandemlog/tandem/pkg/units"
)

// parent makes cmd a command that only holds others. Without one of them it prints its help.
func (a *app) parent(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	cmd.Args = a.unknownCommand
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.AddCommand(subcommands...)
	return cmd
}

// takes checks that a command has from least to most arguments. what names them in the error.
func takes(least, most int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return usagef("%s takes %s", cmd.CommandPath(), what)
		}
		return nil
	}
}

// oneName checks the arguments of a command about one entry.
func oneName(what string) cobra.PositionalArgs { return takes(1, 1, "the name of one "+what) }

var (
	atMostOneName = takes(0, 1, "the name of one account, or none")
	atMostOneFile = takes(0, 1, "one file at most")
	nodeAndName   = takes(2, 2,
		"the address of a node and the name of a range: `tandemctl rollback list --addr NODE` has the names")
)

func yesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "do not ask for confirmation")
}

// offer has a shell complete the value of a flag with one of the words.
func offer(cmd *cobra.Command, flag string, words ...string) {
	complete := cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
	_ = cmd.RegisterFlagCompletionFunc(flag, complete) // the flag exists
}

// spoken is a flag's number or duration, also as people write it: 10k, 2d, 1.5GiB.
type spoken struct {
	pflag.Value
	countsBytes bool
}

// speak makes all numbers and durations of a command, and of those below it, spoken ones.
func speak(cmd *cobra.Command) {
	for _, set := range []*pflag.FlagSet{cmd.PersistentFlags(), cmd.Flags()} {
		set.VisitAll(func(f *pflag.Flag) {
			switch f.Value.Type() {
			case "int", "int32", "int64", "uint64", "duration":
				if _, again := f.Value.(*spoken); !again {
					f.Value = &spoken{f.Value, strings.Contains(f.Usage, "`bytes`")}
				}
			}
		})
	}
	for _, sub := range cmd.Commands() {
		speak(sub)
	}
}

// plain takes back what speak did to a command's flags: pflag's help knows only its own values.
func plain(cmd *cobra.Command) {
	for _, set := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
		set.VisitAll(func(f *pflag.Flag) {
			if s, ok := f.Value.(*spoken); ok {
				f.Value = s.Value
			}
		})
	}
}

// Set implements pflag.Value.
func (s *spoken) Set(text string) error {
	if s.Value.Set(text) == nil {
		return nil
	}
	if s.Type() == "duration" {
		d, err := units.ParseDuration(text)
		if err != nil {
			return err
		}
		return s.Value.Set(d.String())
	}
	number, factor := strings.TrimSpace(text), int64(1)
	for unit, n := range map[string]int64{"K": 1e3, "M": 1e6, "G": 1e9} {
		if cut, ok := strings.CutSuffix(strings.ToUpper(number), unit); ok {
			number, factor = cut, n
			break
		}
	}
	n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
	if err != nil && s.countsBytes { // 10M is a number and means ten million, whereas 10MB is a size.
		if n, err = units.ParseSize(text); err != nil {
			return err
		}
		factor = 1
	}
	switch {
	case errors.Is(err, strconv.ErrRange), err == nil && (n > math.MaxInt64/factor || n < math.MinInt64/factor):
		return errors.New("it is too large")
	case err != nil:
		return errors.New("write a whole number, such as 1000 or 1k")
	case s.Value.Set(strconv.FormatInt(n*factor, 10)) != nil:
		return errors.New("the number is out of range for this flag")
	}
	return nil
}
