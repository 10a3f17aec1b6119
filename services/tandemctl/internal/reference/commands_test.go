package reference

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/tandemctl/internal/cli"
)

func TestTheCommandsPageIsCurrent(t *testing.T) {
	var page strings.Builder
	page.WriteString(introduction(t, "commands"))
	root := cli.Commands()
	shared := sharedFlags(root)
	writeCommand(&page, root, shared)
	page.WriteString("\n## Shared flags\n\nThese flags mean the same in each command that links here.\n\n")
	for _, name := range slices.Sorted(maps.Keys(shared)) {
		page.WriteString(shared[name])
	}
	writeServers(&page, servers(t))
	keepCurrent(t, "deploy/docs/reference/commands.md", page.String())
}

func TestTheHelpHasEachCommandInAGroup(t *testing.T) {
	root := cli.Commands()
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if !root.ContainsGroup(cmd.GroupID) {
			t.Errorf("%s is in no group", cmd.CommandPath())
		}
	}
}

// serverCommand matches a command in a server's usage, with its description.
var serverCommand = regexp.MustCompile(`(?m)^( +\w+ \[flags\] (\S+).*\n)((?: {11}.*\n)+)`)

// writeServers prints the help of each server. It leaves out the descriptions of commands that an earlier server has
// too, and flags that differ from an earlier server's only by the program's name.
func writeServers(page *strings.Builder, all []service.Description) {
	firstWith := map[string]string{}
	for _, d := range all {
		d.Help = serverCommand.ReplaceAllStringFunc(d.Help, func(command string) string {
			m := serverCommand.FindStringSubmatch(command)
			if first, ok := firstWith[m[3]]; ok {
				return m[1] + "           Does the same as " + first + ".\n"
			}
			firstWith[m[3]] = d.Name + " " + m[2]
			return command
		})
		usage, flags, _ := strings.Cut(d.Help, "\nFlags:\n")
		prefix := "TANDEM_" + strings.ToUpper(d.Name) + "_"
		flags = strings.ReplaceAll(flags, prefix, "")
		if first, ok := firstWith[flags]; ok {
			fmt.Fprintf(page, "\n## %s\n\n```text\n%s```\n", d.Name, usage)
			fmt.Fprintf(page, "\nIt has the flags of [`%s`](#%s). Its variables begin with `%s`.\n", first, first, prefix)
			continue
		}
		firstWith[flags] = d.Name
		fmt.Fprintf(page, "\n## %s\n\n```text\n%s```\n", d.Name, d.Help)
	}
}

// sharedFlags returns, by a flag's name, its most frequent description if at least three commands have that.
func sharedFlags(root *cobra.Command) map[string]string {
	shared, count := map[string]string{}, map[string]int{}
	next := slices.DeleteFunc(slices.Clone(root.Commands()), isCompletion)
	for ; len(next) > 0; next = append(next[1:], next[0].Commands()...) {
		next[0].LocalFlags().VisitAll(func(f *pflag.Flag) {
			item := flagItem(f)
			if count[item]++; !f.Hidden && count[item] > max(2, count[shared[f.Name]]) {
				shared[f.Name] = item
			}
		})
	}
	return shared
}

// writeCommand describes a command, and then each of its subcommands.
func writeCommand(page *strings.Builder, cmd *cobra.Command, shared map[string]string) {
	path := cmd.CommandPath()
	fmt.Fprintf(page, "\n##%s %s\n", strings.Repeat("#", strings.Count(path, " ")), path)
	writeText(page, description(cmd))
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(page, "\nAlias: `%s`.\n", strings.Join(cmd.Aliases, "`, `"))
	}
	children := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool {
		return !c.IsAvailableCommand()
	})
	if isCompletion(cmd) {
		page.WriteString("\nCommands: `bash`, `fish`, `powershell`, `zsh`.\n")
		return
	}
	if usage := strings.TrimSuffix(cmd.UseLine(), " [flags]"); len(children) == 0 && usage != path {
		fmt.Fprintf(page, "\nUsage: `%s`\n", usage)
	}
	for _, group := range cmd.Groups() {
		writeLinks(page, group, children)
	}
	writeLinks(page, &cobra.Group{Title: "Commands:"}, children)
	// A parent's examples are left out if its subcommands have their own.
	covered := slices.ContainsFunc(children, (*cobra.Command).HasExample)
	if lines := examples(cmd); len(lines) > 0 && !covered {
		fmt.Fprintf(page, "\n```sh\n%s\n```\n", strings.Join(lines, "\n"))
	}
	writeFlags(page, "Flags", cmd, cmd.LocalNonPersistentFlags(), shared)
	writeFlags(page, "Flags of all these commands", cmd, cmd.PersistentFlags(), shared)
	for _, child := range children {
		writeCommand(page, child, shared)
	}
}

// examples returns the lines of a command's examples, without those that only repeat the rest of its section.
func examples(cmd *cobra.Command) []string {
	var lines []string
	for line := range strings.Lines(cmd.Example) {
		line = strings.TrimSuffix(strings.TrimPrefix(line, "  "), "\n")
		if plain, ok := strings.CutSuffix(line, " -o json"); !ok || !slices.Contains(lines, plain) {
			lines = append(lines, line)
		}
	}
	// Some examples are the steps of a task, so the obvious ones are left out only if all are obvious.
	if !slices.ContainsFunc(lines, func(line string) bool { return !isObvious(cmd, line) }) {
		return nil
	}
	return lines
}

// isObvious reports whether an example only fills plain names into a usage line without alternatives, and adds
// flags without a value.
func isObvious(cmd *cobra.Command, example string) bool {
	rest, ok := strings.CutPrefix(example, cmd.CommandPath())
	usage := strings.Fields(cmd.UseLine())
	if !ok || strings.ContainsAny(rest, ":/|#<>") || slices.Contains(usage, "|") {
		return false
	}
	return !slices.ContainsFunc(strings.Fields(rest), func(word string) bool {
		flag := cmd.LocalFlags().Lookup(strings.TrimPrefix(word, "--"))
		return strings.HasPrefix(word, "-") && !slices.Contains(usage, word) && (flag == nil || flag.NoOptDefVal == "")
	})
}

// description returns a command's text. For an update, a link replaces the paragraphs that its create has too.
func description(cmd *cobra.Command) string {
	text := cmp.Or(cmd.Long, cmd.Short+".")
	if cmd.Name() != "update" {
		return text
	}
	for _, c := range cmd.Parent().Commands() {
		_, details, _ := strings.Cut(c.Long, "\n\n")
		if c.Name() == "create" && details != "" {
			return strings.Replace(text, details, "The notes on [`create`](#"+anchorOf(c)+") apply too.", 1)
		}
	}
	return text
}

// isCompletion finds Cobra's own command, whose subcommands have nearly the same text for each shell.
func isCompletion(cmd *cobra.Command) bool { return cmd.Name() == "completion" }

// writeLinks links to those commands that are in the group.
func writeLinks(page *strings.Builder, group *cobra.Group, commands []*cobra.Command) {
	var links []string
	for _, c := range commands {
		if c.GroupID == group.ID {
			links = append(links, fmt.Sprintf("[`%s`](#%s)", c.Name(), anchorOf(c)))
		}
	}
	if len(links) > 0 {
		fmt.Fprintf(page, "\n%s %s.\n", group.Title, strings.Join(links, ", "))
	}
}

func writeFlags(
	page *strings.Builder, title string, cmd *cobra.Command, flags *pflag.FlagSet, shared map[string]string,
) {
	if !flags.HasAvailableFlags() {
		return
	}
	fmt.Fprintf(page, "\n%s:\n\n", title)
	var links []string
	flags.VisitAll(func(f *pflag.Flag) {
		switch item := flagItem(f); {
		case f.Hidden:
		case item == shared[f.Name]:
			links = append(links, "[`--"+f.Name+"`](#shared-flags)")
		case siblingWith(cmd, f) != nil:
			links = append(links, "[`--"+f.Name+"`](#"+anchorOf(siblingWith(cmd, f))+")")
		default:
			page.WriteString(item)
		}
	})
	if len(links) > 0 {
		fmt.Fprintf(page, "- %s.\n", strings.Join(links, ", "))
	}
}

// siblingWith returns the first command beside cmd that has the same flag, or nil if that is cmd itself.
func siblingWith(cmd *cobra.Command, f *pflag.Flag) *cobra.Command {
	if !cmd.HasParent() {
		return nil
	}
	siblings := cmd.Parent().Commands()
	for _, c := range siblings[:slices.Index(siblings, cmd)] {
		other := c.LocalFlags().Lookup(f.Name)
		if c.IsAvailableCommand() && other != nil && !other.Hidden && flagItem(other) == flagItem(f) {
			return c
		}
	}
	return nil
}

func anchorOf(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// flagItem describes a flag as an item of a list.
func flagItem(f *pflag.Flag) string {
	argument, about := pflag.UnquoteUsage(f)
	name := "`" + strings.TrimSpace("--"+f.Name+" "+argument) + "`"
	if f.Shorthand != "" {
		name = "`-" + f.Shorthand + "`, " + name
	}
	if value := strings.Trim(f.DefValue, "[]"); !slices.Contains([]string{"", "0", "0s", "false"}, value) {
		name += " (default `" + value + "`)"
	}
	return fmt.Sprintf("- %s: %s.\n", name, escape(strings.TrimSuffix(strings.Join(strings.Fields(about), " "), ".")))
}

// writeText writes the paragraphs of a help text. A paragraph with indented lines keeps its layout.
func writeText(page *strings.Builder, text string) {
	for paragraph := range strings.SplitSeq(strings.Trim(text, "\n"), "\n\n") {
		if lines := "\n" + paragraph; strings.Contains(lines, "\n ") || strings.Contains(lines, "\n\t") {
			fmt.Fprintf(page, "\n```text\n%s\n```\n", paragraph)
		} else {
			fmt.Fprintf(page, "\n%s\n", escape(paragraph))
		}
	}
}

// escape keeps Markdown from reading the text outside of backquotes as emphasis, formulas or HTML.
func escape(text string) string {
	parts := strings.Split(text, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = strings.NewReplacer("*", `\*`, "<", `\<`, "$", `\$`).Replace(parts[i])
	}
	return strings.Join(parts, "`")
}
