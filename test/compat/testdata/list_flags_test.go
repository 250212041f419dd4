// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TestListFlags writes commands.txt. It belongs into cmd/volley of a release; see README.md.
func TestListFlags(t *testing.T) {
	root := newRootCommand(newApp())
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	var list strings.Builder
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Hidden || !c.Runnable() && !c.HasSubCommands() {
			return
		}
		fmt.Fprintln(&list, c.CommandPath())
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			line := "  --" + f.Name + " " + f.Value.Type()
			if f.Shorthand != "" {
				line += " -" + f.Shorthand
			}
			if f.Hidden {
				line += " hidden"
			}
			fmt.Fprintln(&list, line)
		})
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(root)
	if err := os.WriteFile(os.Getenv("LIST"), []byte(list.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
