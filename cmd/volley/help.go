// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/cmd/internal/shorthelp"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/sharding"
)

// helpCommand replaces cobra's, which prints the root help with status 0 for an unknown topic.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "Help on a command, or on job files",
		Long:  "Print what `COMMAND --help` prints. `volley help jobfile` describes the job file.",
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
			at, rest, err := cmd.Root().Find(args)
			if err != nil || len(rest) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			var list []cobra.Completion
			for _, c := range at.Commands() {
				if strings.HasPrefix(c.Name(), prefix) && !c.Hidden {
					list = append(list, cobra.CompletionWithDesc(c.Name(), c.Short))
				}
			}
			return list, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			at := cmd.Root()
			for i, name := range args {
				next := findSubcommand(at, name)
				if kind := finding.KindNamed(name); next == nil && kind != nil {
					printKind(cmd.OutOrStdout(), kind)
					return nil
				}
				if next == nil {
					return &usageError{command: "volley", err: fmt.Errorf("there is no help on %q%s", strings.Join(args[:i+1], " "), suggestCommand(at, name))}
				}
				at = next
			}
			at.InitDefaultHelpFlag()
			return at.Help()
		},
	}
}

// addShortHelp makes -h of every command print one screen. All other ways to ask for help print the whole.
func addShortHelp(a *app, root *cobra.Command) {
	printWhole := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if shorthelp.IsWanted(args) {
			fmt.Fprint(cmd.OutOrStdout(), shorthelp.Format(cmd, a.outStyle()))
			return
		}
		hideSwitchValues(cmd)
		printWhole(cmd, args)
	})
}

// plainSwitch hides the method by which pflag knows a boolean value.
type plainSwitch struct{ pflag.Value }

// hideSwitchValues keeps "[=true|false]" out of a command's help.
func hideSwitchValues(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = plainSwitch{f.Value}
			}
		})
	}
}

// fixCompletionErrors makes an unknown shell a usage error; cobra prints help with status 0.
func fixCompletionErrors(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	c := findSubcommand(root, "completion")
	c.Args = cobra.ArbitraryArgs
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		var shells []string
		for _, s := range cmd.Commands() {
			shells = append(shells, s.Name())
		}
		last := len(shells) - 1
		return &usageError{command: cmd.CommandPath(), err: fmt.Errorf("completion %q: want %s or %s%s",
			args[0], strings.Join(shells[:last], ", "), shells[last], suggestCommand(cmd, args[0]))}
	}
	for _, s := range c.Commands() {
		s.Args = func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return &usageError{command: cmd.CommandPath(), err: wrongArgs(cmd, args)}
			}
			return nil
		}
	}
}

func findSubcommand(of *cobra.Command, name string) *cobra.Command {
	for _, c := range of.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			return c
		}
	}
	return nil
}

// suggestCommand proposes the closest command to a misspelled one.
func suggestCommand(of *cobra.Command, name string) string {
	var names []string
	for _, c := range of.Commands() {
		if !c.Hidden {
			names = append(names, c.Name())
		}
	}
	best := sharding.NearestWord(name, names)
	if best == "" {
		return ""
	}
	return fmt.Sprintf("; did you mean %s?", best)
}

// jobfileTopic is `volley help jobfile`. Its text is built on demand, so that other commands do not
// pay for it.
func jobfileTopic() *cobra.Command {
	c := &cobra.Command{Use: "jobfile", Short: "Reference of the job file"}
	c.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprint(cmd.OutOrStdout(), jobfile.Reference()) })
	return c
}
