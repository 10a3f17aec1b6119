package reference

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandemlog/tandem/services/tandemctl/internal/cli"
)

func TestTheCommandsPageIsCurrent(t *testing.T) {
	var page strings.Builder
	page.WriteString(introduction(t, "commands"))
	writeCommand(&page, cli.Commands())
	for _, d := range servers(t) {
		fmt.Fprintf(&page, "\n## %s\n\n```text\n%s```\n", d.Name, d.Help)
	}
	keepCurrent(t, "deploy/docs/reference/commands.md", page.String())
}

// writeCommand describes a command, and then each of its subcommands.
func writeCommand(page *strings.Builder, cmd *cobra.Command) {
	path := cmd.CommandPath()
	fmt.Fprintf(page, "\n##%s %s\n", strings.Repeat("#", strings.Count(path, " ")), path)
	if cmd.Long == "" {
		writeText(page, cmd.Short+".")
	} else {
		writeText(page, cmd.Long)
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(page, "\nYou can also write this command as `%s`.\n", strings.Join(cmd.Aliases, "` or `"))
	}
	children := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool {
		return !c.IsAvailableCommand()
	})
	if len(children) == 0 {
		fmt.Fprintf(page, "\n```text\n%s\n```\n", cmd.UseLine())
	} else {
		page.WriteString("\nCommands:\n\n")
	}
	for _, child := range children {
		anchor := strings.ReplaceAll(child.CommandPath(), " ", "-")
		fmt.Fprintf(page, "- [`%s`](#%s): %s.\n", child.Name(), anchor, escape(child.Short))
	}
	if cmd.Example != "" {
		examples := strings.ReplaceAll("\n"+strings.TrimRight(cmd.Example, "\n"), "\n  ", "\n")
		fmt.Fprintf(page, "\nExamples:\n\n```sh%s\n```\n", examples)
	}
	writeFlags(page, "Flags", cmd.LocalNonPersistentFlags())
	writeFlags(page, "Flags of all these commands", cmd.PersistentFlags())
	for _, child := range children {
		writeCommand(page, child)
	}
}

func writeFlags(page *strings.Builder, title string, flags *pflag.FlagSet) {
	if !flags.HasAvailableFlags() {
		return
	}
	fmt.Fprintf(page, "\n%s:\n\n", title)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		argument, about := pflag.UnquoteUsage(f)
		page.WriteString("- ")
		if f.Shorthand != "" {
			fmt.Fprintf(page, "`-%s`, ", f.Shorthand)
		}
		fmt.Fprintf(page, "`%s`", strings.TrimSpace("--"+f.Name+" "+argument))
		if value := strings.Trim(f.DefValue, "[]"); !slices.Contains([]string{"", "0", "0s", "false"}, value) {
			fmt.Fprintf(page, " (default `%s`)", value)
		}
		fmt.Fprintf(page, ": %s.\n", escape(strings.TrimSuffix(strings.Join(strings.Fields(about), " "), ".")))
	})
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
