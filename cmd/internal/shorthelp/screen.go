// SPDX-License-Identifier: Apache-2.0

package shorthelp

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/internal/text/render"
)

// MaxLines and MaxColumns are the size of a screen.
const (
	MaxLines   = 40
	MaxColumns = 100
)

const maxExamples = 4

// IsWanted reports whether a command line that asks for help does so with -h. args is empty if no flag has asked.
func IsWanted(args []string) bool {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	isLongForm := func(arg string) bool { return strings.HasPrefix(arg, "--help") }
	return len(args) > 0 && !slices.ContainsFunc(args, isLongForm)
}

// Format returns the short help of a command.
func Format(cmd *cobra.Command, style render.Style) string {
	p := listPages()[cmd.CommandPath()]
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n%s\n", cmd.Short, style.Bold("Examples:"))
	for _, example := range chooseExamples(cmd) {
		fmt.Fprintf(&b, "  %s\n", example)
	}
	fmt.Fprintf(&b, "\n%s%s", style.Bold("Usage: "), wrapWords(formatUsage(cmd), len("Usage: ")))
	writeGroups(&b, style, groupCommands(cmd))
	writeGroups(&b, style, groupFlags(cmd, p))
	fmt.Fprintf(&b, "\n`%s --help` has the details and all flags.\n", cmd.CommandPath())
	return b.String()
}

func formatUsage(cmd *cobra.Command) string {
	usage := strings.TrimSuffix(cmd.UseLine(), " [flags]")
	if usage == cmd.CommandPath() && cmd.HasAvailableSubCommands() {
		return usage + " COMMAND"
	}
	return usage
}

// chooseExamples returns the first examples that fit a line. A command without any is its own example.
func chooseExamples(cmd *cobra.Command) []string {
	if examples := listPages()[cmd.CommandPath()].examples; examples != nil {
		return examples
	}
	var examples []string
	for line := range strings.Lines(cmd.Example) {
		line = strings.TrimSpace(line)
		if line != "" && render.Width(line)+2 <= MaxColumns {
			examples = append(examples, line)
		}
	}
	switch {
	case examples != nil:
		return examples[:min(len(examples), maxExamples)]
	case cmd.HasAvailableSubCommands():
		return chooseExamples(cmd.Commands()[0])
	}
	return []string{cmd.CommandPath()}
}

// groupCommands lists the commands below cmd. If they have groups, those after the first take one row each.
func groupCommands(cmd *cobra.Command) []group {
	first := group{title: "Commands"}
	names := map[string][]string{}
	for _, sub := range cmd.Commands() {
		switch {
		case !sub.IsAvailableCommand():
		case len(cmd.Groups()) == 0 || sub.GroupID == cmd.Groups()[0].ID:
			first.rows = append(first.rows, row{sub.Name(), sub.Short})
		default:
			names[sub.GroupID] = append(names[sub.GroupID], sub.Name())
		}
	}
	others := group{title: "More commands"}
	for _, g := range slices.Concat(cmd.Groups(), []*cobra.Group{{Title: "Other:"}}) {
		if list := names[g.ID]; list != nil {
			others.rows = append(others.rows, row{"", g.Title + " " + strings.Join(list, ", ")})
		}
	}
	return []group{first, others}
}

// groupFlags returns the groups of the page, or else all flags of the command itself. Those of the root are left to --help.
func groupFlags(cmd *cobra.Command, p page) (groups []group) {
	for _, g := range p.flags {
		shown := group{title: g.title}
		for _, r := range g.rows {
			name, value, _ := strings.Cut(r.name, " ")
			if f := cmd.Flag(name); f != nil {
				shown.rows = append(shown.rows, row{spellFlag(f, value), r.text})
			}
		}
		groups = append(groups, shown)
	}
	if groups != nil || !cmd.HasParent() {
		return groups
	}
	all := group{title: "Flags"}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			value, text := pflag.UnquoteUsage(f)
			all.rows = append(all.rows, row{spellFlag(f, strings.ToUpper(value)), cutToFirstClause(text)})
		}
	})
	return []group{all}
}

// ListMissingFlags returns the flags that the table has for a command, and the command has not.
func ListMissingFlags(cmd *cobra.Command) (names []string) {
	for _, g := range listPages()[cmd.CommandPath()].flags {
		for _, r := range g.rows {
			if name, _, _ := strings.Cut(r.name, " "); cmd.Flag(name) == nil {
				names = append(names, name)
			}
		}
	}
	return names
}

func spellFlag(f *pflag.Flag, value string) string {
	long := strings.TrimSpace("--" + f.Name + " " + value)
	if f.Shorthand == "" {
		return "    " + long
	}
	return "-" + f.Shorthand + ", " + long
}

// cutToFirstClause leaves a text whole that is short already.
func cutToFirstClause(text string) string {
	const shortEnough = 70 // columns
	for _, separator := range []string{" (default", " (repeatable", "; "} {
		if render.Width(text) > shortEnough {
			text, _, _ = strings.Cut(text, separator)
		}
	}
	return text
}

// writeGroups aligns the texts of all rows that have a name.
func writeGroups(b *strings.Builder, style render.Style, groups []group) {
	width := 0
	for _, g := range groups {
		for _, r := range g.rows {
			width = max(width, len(r.name))
		}
	}
	for _, g := range groups {
		if len(g.rows) > 0 {
			fmt.Fprintf(b, "\n%s\n", style.Bold(g.title+":"))
		}
		for _, r := range g.rows {
			if r.name == "" {
				b.WriteString("  " + wrapWords(r.text, 4))
			} else {
				fmt.Fprintf(b, "  %-*s  %s", width, r.name, wrapWords(r.text, width+4))
			}
		}
	}
}

// wrapWords returns whole lines for a text that begins at the column indent.
func wrapWords(text string, indent int) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && indent+render.Width(lines[last]+" "+word) <= MaxColumns {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n"+strings.Repeat(" ", indent)) + "\n"
}
