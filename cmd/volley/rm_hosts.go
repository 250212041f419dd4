// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/hostspace"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// runRmHosts is `volley rm --hosts`. Without names, it cleans all hosts that the folder remembers.
func runRmHosts(ctx context.Context, a *app, names []string, o rmOptions) error {
	switch {
	case !opener(a).UsesFolder():
		return usagef("--hosts is for a .volley, but a flag, a variable or the context names a cluster: add --dir .volley")
	case opener(a).IsOnEC2():
		return refusedf("the jobs and results of this folder exist only on your coordinator instance: `volley recall` fetches them")
	}
	return opener(a).With(ctx, folder.Needs{AllowTemp: len(names) > 0}, func(s *session) error {
		if err := checkHostsAreUnneeded(ctx, s); err != nil {
			return err
		}
		state := opener(a).Hosts(s.Dir())
		ofPools := listHostsOfPools(ctx, a, s)
		var hosts []hostspace.Host
		for name := range strings.FieldsSeq(strings.ReplaceAll(strings.Join(names, " "), ",", " ")) {
			if strings.Trim(name, "0123456789") == "" {
				return usagef("--hosts takes hosts, not the job %s", name)
			}
			hosts = append(hosts, state.UsedHosts().Find(strings.TrimPrefix(name, "ssh:"), ofPools))
		}
		if len(names) == 0 {
			hosts = state.UsedHosts().List(ofPools)
		}
		if len(hosts) == 0 {
			a.printf("this folder remembers no hosts; `volley rm --hosts HOST` cleans any other\n")
			return nil
		}
		if o.forget {
			return forgetHosts(a, state.UsedHosts(), hosts, o.dryRun)
		}
		if !o.dryRun {
			if err := s.AwaitEndOfMachines(ctx); err != nil {
				return err
			}
		}
		outcomes, err := hostspace.Cleaner{Project: state.Project(), DiscardsLeftFiles: o.force, IsDryRun: o.dryRun}.Clean(ctx, hosts)
		if err != nil {
			return err
		}
		for _, outcome := range outcomes {
			printCleanedHost(a, outcome, o.dryRun)
			err = errors.Join(err, settleCleanedHost(a, state.UsedHosts(), outcome, o.dryRun, o.force && len(names) > 0))
		}
		return err
	})
}

func checkHostsAreUnneeded(ctx context.Context, s *session) error {
	for j, err := range s.List(ctx, &volleyv1.ListJobsRequest{States: folder.UnfinishedStates}) {
		if err != nil {
			return err
		}
		return refusedf("job %s has not ended: `volley wait %[1]s` waits for it, `volley cancel %[1]s --terminate` ends it", j.GetId())
	}
	if host := s.Location().Host; host != "" {
		return refusedf("the jobs and results of this folder exist only on %s: `volley recall` fetches them", host)
	}
	return nil
}

// forgetHosts does not log in, so it is safe for a host that turns out to answer again.
func forgetHosts(a *app, used hostspace.UsedHosts, hosts []hostspace.Host, isDryRun bool) error {
	for _, h := range hosts {
		if isDryRun {
			a.printf("%s would be forgotten\n", render.Clean(h.Name))
			continue
		}
		if err := used.Forget(h); err != nil {
			return err
		}
		a.printf("%s is forgotten, and its files stay\n", render.Clean(h.Name))
	}
	return nil
}

func printCleanedHost(a *app, o hostspace.Outcome, isDryRun bool) {
	host := render.Clean(o.Host.Name)
	verb := "removed"
	if isDryRun {
		verb = "would remove"
	}
	for _, item := range o.Removed {
		a.printf("%s: %s %s\n", host, verb, render.Clean(item.Path))
	}
	switch {
	case o.Err != nil:
	case len(o.Reasons) > 0:
		a.printf("%s: the rest stays: %s\n", host, strings.Join(o.Reasons, "; "))
	case !isDryRun:
		a.printf("%s is clean\n", host)
	}
}

// settleCleanedHost forgets a host that is clean, and with givesUp one that has failed.
func settleCleanedHost(a *app, used hostspace.UsedHosts, o hostspace.Outcome, isDryRun, givesUp bool) error {
	host := render.Clean(o.Host.Name)
	switch {
	case o.Err != nil && givesUp && !isDryRun:
		a.showWarnings(finding.HostNotCleaned.New(host, fmt.Sprintf("%s is not cleaned, and this folder forgets it: %v", host, o.Err)))
	case o.Err != nil:
		return &client.Error{Kind: client.Unreachable, Msg: fmt.Sprintf(
			"%s is not cleaned: %v; repeat the command later, or forget the host with `volley rm --hosts %[1]s --forget`", host, o.Err)}
	case isDryRun || len(o.Reasons) > 0:
		return nil
	}
	return used.Forget(o.Host)
}
