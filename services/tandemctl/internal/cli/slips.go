package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandemlog/tandem/pkg/nearest"
)

// otherNames are the names that commands have in the tools of RocketMQ and Kafka.
var otherNames = map[string][]string{
	"put": {"send", "produce"}, "topic": {"topics"}, "group": {"groups", "consumer-group"}, "offset": {"offsets"},
	"rights": {"acl"}, "list": {"ls"}, "update": {"alter"},
}

// addAliases gives the commands below cmd their other names.
func addAliases(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		sub.Aliases = slices.Concat(sub.Aliases, otherNames[sub.Name()])
		addAliases(sub)
	}
}

// ownPlace translates the names that RocketMQ and Kafka have for the two ends of a queue.
func ownPlace(place string) string {
	switch strings.ToLower(place) {
	case "earliest":
		return "first"
	case "latest":
		return "next"
	}
	return place
}

// withTwoDashes takes a long flag also with one dash, as the servers do. Else -topic would be -t with the value opic.
func withTwoDashes(root *cobra.Command, args []string) ([]string, error) {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return args, nil
	}
	args = slices.Clone(args)
	for i, cmd := 0, root; i < len(args) && args[i] != "--"; i++ {
		word, isFlag := strings.CutPrefix(args[i], "-")
		if !isFlag {
			if sub, _, _ := cmd.Find(args[i : i+1]); sub != nil { // an argument leaves the command as it is
				cmd = sub
			}
			continue
		}
		name, _, hasValue := strings.Cut(strings.TrimPrefix(word, "-"), "=")
		flags := flagsOf(cmd)
		flag := flags.Lookup(name)
		switch {
		case strings.HasPrefix(word, "-"):
		case flag != nil && len(name) > 1, name == "help", name == "version":
			args[i] = "-" + args[i]
		default:
			if meant := misspeltFlag(flags, name); meant != "" {
				return nil, usagef("%s has no flag -%s; did you mean --%s?", cmd.CommandPath(), name, meant)
			}
			flag = lastShorthand(flags, name)
		}
		if flag != nil && flag.NoOptDefVal == "" && !hasValue {
			i++ // its value may begin with a dash
		}
	}
	return args, nil
}

func flagsOf(cmd *cobra.Command) *pflag.FlagSet {
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.AddFlagSet(cmd.LocalFlags())
	flags.AddFlagSet(cmd.InheritedFlags())
	return flags
}

// misspeltFlag returns the long flag that differs from a word in one letter, unless the word is too short for that.
func misspeltFlag(flags *pflag.FlagSet, word string) (meant string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if len(word) > 3 && word[0] == f.Name[0] && word[1:] != f.Name && nearest.Distance(word, f.Name) <= 1 {
			meant = f.Name
		}
	})
	return meant
}

// lastShorthand returns the flag that ends a run of shorthands such as -qt; nil if the run has a value in it.
func lastShorthand(flags *pflag.FlagSet, letters string) (flag *pflag.Flag) {
	for i := range len(letters) {
		if flag != nil && flag.NoOptDefVal == "" {
			return nil
		}
		flag = flags.ShorthandLookup(letters[i : i+1])
	}
	return flag
}
