// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/sharding"
)

func newAttachCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "attach HOST [STATE]",
		Short: "Reach the jobs that another laptop has submitted to a host",
		Long: `Make this folder share the jobs that "volley submit --on" has moved to a host from another
copy of the project. All commands then work in both folders.

HOST is the first host or the login node. For options of ssh, give the whole text of --on.
If the host has several states that may be of this project, they are listed, and STATE
chooses one. Jobs that this folder already has move to .volley/before-attach, where --dir
reaches them. "volley recall --abandon" undoes the attach.`,
		Example:           "  volley attach gpu1\n  volley attach 'ssh:gpu1 -- -J gateway'",
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runAttach(cmd.Context(), a, args[0], strings.Join(args[1:], ""))
		},
	}
}

func runAttach(ctx context.Context, a *app, on, state string) error {
	if !opener(a).UsesFolder() {
		return usagef("attach is for a .volley, but a flag, a variable or the context names a cluster: add --dir .volley")
	}
	if !strings.HasPrefix(on, "ssh:") && pools.LoginNode(on) == "" {
		on = "ssh:" + on
	}
	target, err := pools.ParseTarget(on)
	if err != nil {
		return usagef("%w", err)
	}
	via := detached.NewPool(target, pools.LoginNode(on))
	if len(via.Hosts) == 0 {
		return usagef("name the first host of `volley submit --on`")
	}
	done, err := folder.Attach(ctx, opener(a), via, state)
	if done.SetAside != "" {
		a.note("the earlier jobs of this folder are kept: `volley ls --dir " + sharding.ShellQuote(done.SetAside) + "` lists them")
	}
	if err != nil {
		return err
	}
	host := via.Hosts[0]
	if len(done.Hosts) > 0 && !slices.Contains(done.Hosts, host) {
		a.showWarnings(finding.HostUnusable.NewWithRemedy(host, "the jobs know their hosts as "+render.FirstNames(done.Hosts),
			"give the hosts those names in ~/.ssh/config, and use them with attach and --on"))
	}
	a.printf("this folder now has the jobs of %s on %s; `volley ls` lists them\n", render.Clean(done.State), host)
	return nil
}
