// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/sys/unixaccount"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newIdentityBindCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "bind USER ACCOUNT",
		Short: "Run a user's tasks as a Unix account",
		Long: `Bind a user to a Unix account. The jobs that the user submits from now on run as that
account, with its groups and its home, and only on nodes that have it. Root and system
accounts are refused.

The binding holds for the name in every role, and until "volley identity unbind". Only a
token with --name gives that name to somebody.`,
		Example: "  volley identity bind ann ann",
		Args:    cobra.ExactArgs(2),

		ValidArgsFunction: remoteCompleter(a, 1, offerIdentities),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := unixaccount.CheckName(args[1]); err != nil {
				return usagef("%w", err)
			}
			return bindAccount(cmd.Context(), a, args[0], args[1])
		},
	}
}

func newIdentityUnbindCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "unbind USER",
		Short: "Remove the binding to a Unix account",
		Long: `Remove a user's binding to a Unix account. Unfinished jobs keep the account, and the
command names them. Jobs that have ended cannot run again as that account.`,
		Example: "  volley identity unbind ann",
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: remoteCompleter(a, 1, offerIdentities),
		RunE:              func(cmd *cobra.Command, args []string) error { return bindAccount(cmd.Context(), a, args[0], "") },
	}
}

// bindAccount also takes ROLE/NAME, as `identity ls` shows it. An empty account unbinds.
func bindAccount(ctx context.Context, a *app, user, account string) error {
	if role, name, ok := strings.Cut(user, "/"); ok {
		if !pki.Role(role).IsUser() {
			return usagef("%q is not a user: only people have accounts", user)
		}
		user = name
	}
	return a.withSession(ctx, func(s *session) error {
		earlier, err := s.BindAccount(ctx, user, account)
		switch {
		case err != nil:
			return err
		case account != "":
			a.printf("new jobs of %s run as the account %s\n", user, account)
			remarkOnMissingLogin(ctx, a, s, user)
		case earlier != "":
			a.printf("%s is no longer bound to the account %s\n", user, render.Clean(earlier))
		default:
			a.printf("%s is bound to no account\n", user)
		}
		jobs, err := listUnfinishedJobs(ctx, s, user)
		jobs = slices.DeleteFunc(jobs, func(j *volleyv1.Job) bool { return j.GetUnixAccount() == account })
		if len(jobs) > 0 {
			var ids []string
			for _, j := range jobs {
				ids = append(ids, j.GetId())
			}
			fmt.Fprintf(a.err, "unfinished jobs go on as they were submitted: %s; `volley cancel JOB --terminate` ends one\n", render.FirstNames(ids))
		}
		return err
	})
}

// remarkOnMissingLogin helps to notice a misspelled name. Binding before the first login is no mistake.
func remarkOnMissingLogin(ctx context.Context, a *app, s *session, user string) {
	identities, err := s.Identities(ctx, &volleyv1.ListIdentitiesRequest{})
	hasLogin := slices.ContainsFunc(identities, func(i *volleyv1.Identity) bool {
		return i.GetName() == user && pki.Role(i.GetRole()).IsUser() && !i.GetRevoked()
	})
	if err == nil && !hasLogin {
		a.showWarnings(finding.NameNotKnown.NewWithRemedy(user, user+" has no login",
			"check the name with `volley identity ls`, or give it out with `volley token create --role submitter --name "+user+"`"))
	}
}
