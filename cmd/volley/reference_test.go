// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

var update = flag.Bool("update", false, "rewrite docs/reference/commands.md")

// TestCommandsPage holds docs/reference/commands.md to the help of the commands. Rewrite it with -update.
func TestCommandsPage(t *testing.T) {
	t.Parallel()
	const page = "../../docs/reference/commands.md"
	const mark = "-run TestCommandsPage -update -->\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, got, ok := strings.Cut(string(text), mark)
	if !ok {
		t.Fatalf("%s has no line that ends with %q", page, mark)
	}
	want := commandReference(newRootCommand(&app{out: io.Discard, err: io.Discard, getenv: func(string) string { return "" }}))
	if *update {
		if err := os.WriteFile(page, []byte(before+mark+want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("go test ./cmd/volley -run %s -update rewrites the page (-program +page):\n%s", t.Name(), diff)
	}
}

// commandReference returns Markdown: a table of the commands of each group, the global flags, and a
// section for each command.
func commandReference(root *cobra.Command) string {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	hideSwitchValues(root)
	var index, sections strings.Builder
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other:"}) {
		fmt.Fprintf(&index, "\n| %s | |\n|---|---|\n", strings.TrimSuffix(group.Title, ":"))
		for _, c := range root.Commands() {
			if c.GroupID != group.ID || c.Hidden || c.IsAdditionalHelpTopicCommand() {
				continue
			}
			fmt.Fprintf(&index, "| [%s](#volley-%[1]s) | %s |\n", c.Name(), c.Short)
			writeCommandSection(&sections, c, "##")
		}
	}
	return fmt.Sprintf("%s\n## Global flags\n\n```text\n%s```\n%s", &index, root.PersistentFlags().FlagUsages(), &sections)
}

// writeCommandSection writes the help of a command and of its subcommands, without the exit statuses
// and global flags that each help repeats. Help is laid out for a terminal, so it stays preformatted.
func writeCommandSection(w io.Writer, c *cobra.Command, heading string) {
	hideSwitchValues(c)
	description, _, _ := strings.Cut(c.Long, "\nEXIT STATUS\n")
	parts := []string{c.Parent().CommandPath() + " " + c.Use, strings.TrimSpace(description)}
	if len(c.Aliases) > 0 {
		parts = append(parts, "Aliases: "+strings.Join(c.Aliases, ", "))
	}
	if c.HasExample() {
		parts = append(parts, "Examples:\n"+strings.TrimRight(c.Example, "\n"))
	}
	if c.HasAvailableLocalFlags() {
		parts = append(parts, "Flags:\n"+strings.TrimRight(c.LocalFlags().FlagUsages(), "\n"))
	}
	fmt.Fprintf(w, "\n%s %s\n\n```text\n%s\n```\n", heading, c.CommandPath(), strings.Join(parts, "\n\n"))
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			writeCommandSection(w, sub, "###")
		}
	}
}
