// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/render"
)

func newContextCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "context COMMAND",
		Short: "List and switch between the clusters you are logged in to",
		Long: `A context is a cluster that you have logged in to: its addresses, and your key and
certificate. Commands use the current context unless --coordinator, --context, --dir,
VOLLEY_ADDR or VOLLEY_CONTEXT is given.`,
		Example: "  volley context ls\n  volley context use lab",
	}, newContextLsCommand(a), newContextUseCommand(), newContextRmCommand())
}

func newContextLsCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List the contexts",
		Long:  "List the contexts. A star marks the current one.",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			contexts := credential.Contexts{}
			list, err := contexts.List()
			if err != nil {
				return err
			}
			current, err := contexts.Current()
			if err != nil {
				return err
			}
			w := tabwriter.NewWriter(a.out, 0, 0, 2, ' ', 0)
			fmt.Fprintln(w, "\tCONTEXT\tCOORDINATORS\tIDENTITY\tCERTIFICATE\tGROUPS")
			for _, x := range list {
				star := ""
				if x.Name == current {
					star = "*"
				}
				who, groups, until := "-", "-", "cannot be read"
				if c, err := pki.Read(x.Dir); err == nil {
					who, until = c.Identity.String(), "until "+render.Time(c.Identity.NotAfter.UnixMilli())
					groups = cmp.Or(groupsText(c.Identity.Groups, c.Identity.Leads), "-")
					if time.Now().After(c.Identity.NotAfter) {
						until = "expired: log in again"
					}
				}
				fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", star, x.Name, x.Addrs(), who, until, groups)
			}
			return w.Flush()
		},
	}
}

func newContextUseCommand() *cobra.Command {
	none := false
	c := &cobra.Command{
		Use:               "use NAME",
		Short:             "Use a context from now on",
		Long:              "Use a context from now on. --none goes back to .volley.",
		Example:           "  volley context use lab\n  volley context use --none",
		ValidArgsFunction: completeContext,
		RunE: func(_ *cobra.Command, args []string) error {
			if none {
				return credential.Contexts{}.Use("")
			}
			return contextError(args[0], credential.Contexts{}.Use(args[0]))
		},
	}
	c.Args = func(_ *cobra.Command, args []string) error {
		if none != (len(args) == 0) || len(args) > 1 {
			return errors.New("one name, or --none")
		}
		return nil
	}
	c.Flags().BoolVar(&none, "none", false, "use no context: commands go to .volley")
	return c
}

func newContextRmCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "rm NAME",
		Short: "Delete a context and its key",
		Long: `Delete a context and its key. Copies of the certificate stay valid until it expires,
unless an admin runs volley identity revoke.`,
		Example:           "  volley context rm lab",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeContext,
		RunE: func(_ *cobra.Command, args []string) error {
			return contextError(args[0], credential.Contexts{}.Remove(args[0]))
		},
	}
}

func completeContext(_ *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	list, err := credential.Contexts{}.List()
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var words []cobra.Completion
	for _, x := range list {
		if strings.HasPrefix(x.Name, prefix) {
			words = append(words, cobra.CompletionWithDesc(x.Name, x.Addrs()))
		}
	}
	return words, cobra.ShellCompDirectiveNoFileComp
}

// contextError turns the error for a missing context into a message for users.
func contextError(name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return &client.Error{Kind: client.NotFound, Err: err, Msg: fmt.Sprintf("there is no context %q: volley context ls lists them, volley login makes one", name)}
	}
	return err
}
