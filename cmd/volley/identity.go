// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newIdentityCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:     "identity COMMAND",
		Short:   "List and revoke certificates, and bind users to accounts",
		Long:    "List and revoke the certificates of the cluster's users and machines, and bind users\nto Unix accounts.",
		Example: "  volley identity ls\n  volley identity revoke worker/gpu-3",
	}, newIdentityLsCommand(a), newIdentityRevokeCommand(a), newIdentityBindCommand(a), newIdentityUnbindCommand(a))
}

func newIdentityLsCommand(a *app) *cobra.Command {
	req := &volleyv1.ListIdentitiesRequest{}
	c := &cobra.Command{
		Use:   "ls",
		Short: "List identities",
		Long: `List the identities of the cluster, each with its newest certificate. EARLIER LOGINS
has the groups that a user keeps through older certificates, until the name is revoked.
ACCOUNT is the Unix account that a user is bound to. With --all, RENEWABLE UNTIL says how
long a worker whose certificate has ended can come back by itself.`,
		Args: cobra.NoArgs,
	}
	c.Flags().StringVar(&req.Role, "role", "", "only identities with this `role`")
	c.Flags().BoolVarP(&req.All, "all", "a", false, "include revoked and expired identities")
	completeWords(c, "role", "viewer, submitter, operator, admin, worker or coordinator")
	return listCommand(a, c, "identities", identityListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.Identity, error) {
		return s.Identities(ctx, req)
	})
}

func identityListing(now time.Time) render.Listing[*volleyv1.Identity] {
	name := func(i *volleyv1.Identity) string { return strings.TrimPrefix(i.GetRole()+"/"+i.GetName(), "/") }
	return render.Listing[*volleyv1.Identity]{
		Name: name,
		Columns: []render.Column[*volleyv1.Identity]{
			{Name: "IDENTITY", Cell: name},
			{Name: "POOL", Sparse: true, Cell: (*volleyv1.Identity).GetPool},
			{Name: "GROUPS", Sparse: true, Cell: func(i *volleyv1.Identity) string { return groupsText(i.GetGroups(), i.GetLeads()) }},
			{Name: "EARLIER LOGINS", Sparse: true, Cell: func(i *volleyv1.Identity) string { return groupsText(i.GetEarlierGroups(), i.GetEarlierLeads()) }},
			{Name: "STATE", Cell: func(i *volleyv1.Identity) string {
				switch {
				case i.GetRole() == "":
					return "NO_LOGIN"
				case i.GetRevoked():
					return "REVOKED"
				case i.GetExpiresAt() <= now.UnixMilli():
					return "ENDED"
				}
				return "VALID"
			}},
			{Name: "ISSUED", Cell: func(i *volleyv1.Identity) string { return render.Time(i.GetIssuedAt()) }},
			{Name: "EXPIRES", Cell: func(i *volleyv1.Identity) string { return render.Time(i.GetExpiresAt()) }},
			{Name: "SERIAL", Wide: true, Cell: (*volleyv1.Identity).GetSerial},
			{Name: "TOKEN", Wide: true, Cell: (*volleyv1.Identity).GetTokenId},
			{Name: "ACCOUNT", Sparse: true, Cell: (*volleyv1.Identity).GetUnixAccount},
			{Name: "RENEWABLE UNTIL", Sparse: true, Cell: func(i *volleyv1.Identity) string {
				if now.UnixMilli() < i.GetExpiresAt() || now.UnixMilli() > i.GetRenewableUntil() {
					return ""
				}
				return render.Time(i.GetRenewableUntil())
			}},
		},
	}
}

func newIdentityRevokeCommand(a *app) *cobra.Command {
	var terminates bool
	c := &cobra.Command{
		Use:   "revoke IDENTITY|SERIAL",
		Short: "Revoke a certificate",
		Long: `Revoke a certificate: within a second, its calls are refused and its connections cut.

IDENTITY is role/name and revokes all current certificates of that name; a new token
can grant the name again. SERIAL (see volley identity ls -o wide) does the same if it
is the name's newest certificate, and otherwise revokes only that one.

The command lists the schedules, flows and AWS keys that this stops. The schedules and
flows of a revoked name go on when it has a new token, with the groups of that token.

A user's unfinished jobs are listed and go on. --terminate ends them, also if the user
is revoked already. Jobs belong to the name, in whatever role they were submitted.`,
		Example: "  volley identity revoke worker/gpu-3\n  volley identity revoke submitter/ann --terminate",
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: remoteCompleter(a, 1, offerIdentities),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &volleyv1.RevokeRequest{Serial: args[0]}
			if role, name, ok := strings.Cut(args[0], "/"); ok {
				req = &volleyv1.RevokeRequest{Role: role, Name: name}
			}
			if terminates && !pki.Role(req.GetRole()).IsUser() {
				return usagef("--terminate ends the jobs of a user: want ROLE/NAME, as in submitter/ann, not %q", args[0])
			}
			return a.withSession(cmd.Context(), func(s *session) error {
				r, err := s.Revoke(cmd.Context(), req)
				if err != nil {
					return err
				}
				if i := r.GetIdentity(); i != nil || req.GetSerial() == "" {
					a.printf("%s is revoked\n", render.Clean(cmp.Or(req.GetRole(), i.GetRole())+"/"+cmp.Or(req.GetName(), i.GetName())))
					printStoppedWork(a, r, "when the name has a new token of this role")
					if terminates {
						return terminateJobsOfRevoked(cmd.Context(), a, s, req.GetName())
					}
					printJobsOfRevoked(cmd.Context(), a, s, i)
					return nil
				}
				a.printf("certificate %s is revoked\n", render.Clean(args[0]))
				printStoppedWork(a, r, "only if their owner creates them again")
				fmt.Fprintln(a.err, "it is not the newest certificate of any identity: if it was renewed, the newer one is still valid; `volley identity revoke ROLE/NAME` revokes all of them")
				return nil
			})
		},
	}
	c.Flags().BoolVar(&terminates, "terminate", false, "also end the user's unfinished jobs")
	return c
}

// printStoppedWork lists what a revocation has stopped. goesOn says when schedules and flows continue.
func printStoppedWork(a *app, r *volleyv1.RevokeResponse, goesOn string) {
	for _, name := range r.GetStoppedSchedules() {
		a.printf("  schedule %s submits no more jobs\n", render.Clean(strings.TrimPrefix(name, "/")))
	}
	for _, flow := range r.GetStoppedFlows() {
		a.printf("  flow %s starts no more steps\n", render.Clean(flow))
	}
	for _, id := range r.GetRevokedAwsKeys() {
		a.printf("  AWS key %s is revoked\n", render.Clean(id))
	}
	if len(r.GetStoppedSchedules())+len(r.GetStoppedFlows()) > 0 {
		fmt.Fprintf(a.err, "schedules and flows go on %s; `volley schedule rm` and `volley cancel` end them for good\n", goesOn)
	}
}
