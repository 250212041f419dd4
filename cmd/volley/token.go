// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newTokenCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "token COMMAND",
		Short: "Create, list and revoke join tokens",
		Long: `A join token lets one worker, coordinator or person join the cluster. It contains the
fingerprint of the cluster's certificate authority, so the joiner can verify the
cluster. Only admins can create tokens.`,
		Example: "  volley token create --role worker --ttl 15m --pool a100",
	}, newTokenCreateCommand(a), newTokenLsCommand(a), newTokenRevokeCommand(a))
}

type tokenOptions struct {
	role, pool, name string
	groups, leads    []string
	ttl              time.Duration
}

func newTokenCreateCommand(a *app) *cobra.Command {
	var o tokenOptions
	c := &cobra.Command{
		Use:   "create --role ROLE",
		Short: "Create a join token",
		Long: `Create a join token and print it. It is shown only once: the cluster stores its hash.

Roles for people and programs; each includes the ones above it:
  viewer     see jobs and nodes; read the jobs of their groups, and shared ones
  submitter  submit jobs; cancel, rerun and delete their own
  operator   read and change all jobs, drain nodes, transfer the leadership
  admin      manage tokens, identities and coordinators
Roles for machines: worker, coordinator.

To change the groups of a user, revoke the identity and create a token for its name.`,
		Example: "  volley token create --role worker --ttl 15m --pool a100\n  volley token create --role submitter --name ann --group vision --ttl 1d",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return createToken(cmd.Context(), a, o) },
	}
	f := c.Flags()
	f.StringVar(&o.role, "role", "", "`role` that the token grants (required)")
	f.StringVar(&o.pool, "pool", "", "`pool` of the worker, which it cannot change")
	f.StringVar(&o.name, "name", "", "restrict the token to this `name`, which may already be in use")
	f.StringSliceVar(&o.groups, "group", nil, "`group` of the user; the first is the default of their jobs (repeatable)")
	f.StringSliceVar(&o.leads, "lead", nil, "`group` that the user is in and leads, which lets them change its jobs (repeatable)")
	durationFlag(f, &o.ttl, "ttl", 15*time.Minute, "how long the token is valid, at most 30d")
	registerFlagCompleter(a, c, "pool", offerPools)
	completeWords(c, "role", "viewer, submitter, operator, admin, worker or coordinator")
	a.outputFlag(c, "table", "table, json or name")
	return c
}

func createToken(ctx context.Context, a *app, o tokenOptions) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	if o.role == "" {
		return usagef("--role is missing: viewer, submitter, operator, admin, worker or coordinator")
	}
	if o.ttl < time.Second {
		return usagef("--ttl %v: want at least 1s", o.ttl)
	}
	for _, group := range o.leads {
		if !slices.Contains(o.groups, group) {
			o.groups = append(o.groups, group)
		}
	}
	return a.withSession(ctx, func(s *session) error {
		r, err := s.CreateToken(ctx, &volleyv1.CreateTokenRequest{
			Role: o.role, Pool: o.pool, Name: o.name, TtlMs: o.ttl.Milliseconds(), Groups: o.groups, Leads: o.leads,
		})
		if err != nil {
			return err
		}
		warnOfGroupsLeftOut(ctx, a, s, o)
		if format == render.FormatJSON {
			b, err := protojson.Marshal(r)
			if err == nil {
				_, err = fmt.Fprintf(a.out, "%s\n", b)
			}
			return err
		}
		// Only the token goes to stdout, for $(…); the instructions go to stderr.
		if _, err := fmt.Fprintln(a.out, r.GetSecret()); err != nil {
			return err
		}
		if format != render.FormatName {
			fmt.Fprintf(a.err, "token %s: for one use, until %s. Use it with:\n  %s\n", r.GetToken().GetId(), render.Time(r.GetToken().GetExpiresAt()), joinCommandLine(o.role, s.Addr()))
		}
		return nil
	})
}

// warnOfGroupsLeftOut says so if a token lacks groups that its user has. It neither adds to them nor ends them.
func warnOfGroupsLeftOut(ctx context.Context, a *app, s *session, o tokenOptions) {
	if o.name == "" || !pki.Role(o.role).IsUser() {
		return
	}
	identities, _ := s.Identities(ctx, &volleyv1.ListIdentitiesRequest{}) // the token must be printed anyway
	for _, i := range identities {
		if i.GetName() != o.name {
			continue
		}
		leads := slices.Concat(i.GetLeads(), i.GetEarlierLeads())
		lacks := slices.DeleteFunc(slices.Concat(i.GetGroups(), i.GetEarlierGroups()), func(group string) bool {
			return slices.Contains(o.leads, group) || slices.Contains(o.groups, group) && !slices.Contains(leads, group)
		})
		if slices.Sort(lacks); len(lacks) > 0 {
			text := fmt.Sprintf("this token lacks %s, which the present logins of %s keep", groupsText(slices.Compact(lacks), leads), o.name)
			a.showWarnings(finding.TokenLacksGroups.New(o.name, text, "role", i.GetRole()))
		}
	}
}

// joinCommandLine returns the command that uses a token of this role.
func joinCommandLine(role, addr string) string {
	if addr == "" || strings.HasPrefix(addr, "unix:") {
		addr = "ADDR"
	}
	switch role {
	case "worker":
		return fmt.Sprintf("volley worker --data DIR --join %s --token TOKEN", addr)
	case "coordinator":
		return fmt.Sprintf("volley coordinator join --data DIR --join %s --token TOKEN", addr)
	}
	return fmt.Sprintf("volley login %s --token TOKEN", addr)
}

func newTokenLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List join tokens",
		Long:  "List join tokens, oldest first. Used, expired and revoked ones are listed for a day.",
		Args:  cobra.NoArgs,
	}
	return listCommand(a, c, "join tokens", tokenListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.JoinToken, error) {
		return s.Tokens(ctx)
	})
}

func tokenListing(now time.Time) render.Listing[*volleyv1.JoinToken] {
	return render.Listing[*volleyv1.JoinToken]{
		Name: (*volleyv1.JoinToken).GetId,
		Columns: []render.Column[*volleyv1.JoinToken]{
			{Name: "TOKEN", Cell: (*volleyv1.JoinToken).GetId},
			{Name: "ROLE", Cell: (*volleyv1.JoinToken).GetRole},
			{Name: "NAME", Sparse: true, Cell: (*volleyv1.JoinToken).GetName},
			{Name: "POOL", Sparse: true, Cell: (*volleyv1.JoinToken).GetPool},
			{Name: "GROUPS", Sparse: true, Cell: func(t *volleyv1.JoinToken) string { return groupsText(t.GetGroups(), t.GetLeads()) }},
			{Name: "STATE", Cell: func(t *volleyv1.JoinToken) string { return tokenState(t, now) }},
			{Name: "EXPIRES", Cell: func(t *volleyv1.JoinToken) string { return render.Time(t.GetExpiresAt()) }},
			{Name: "USED BY", Sparse: true, Cell: (*volleyv1.JoinToken).GetUsedBy},
			{Name: "CREATED", Wide: true, Cell: func(t *volleyv1.JoinToken) string { return render.Time(t.GetCreatedAt()) }},
			{Name: "CREATED BY", Wide: true, Cell: (*volleyv1.JoinToken).GetCreatedBy},
		},
	}
}

func tokenState(t *volleyv1.JoinToken, now time.Time) string {
	switch {
	case t.GetUsedAt() > 0:
		return "USED"
	case t.GetRevokedAt() > 0:
		return "REVOKED"
	case t.GetExpiresAt() <= now.UnixMilli():
		return "EXPIRED"
	}
	return "VALID"
}

func newTokenRevokeCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke TOKEN",
		Short: "Revoke a join token",
		Long: `Revoke an unused join token. TOKEN is its id from volley token ls. If it was already
used, revoke the certificate with volley identity revoke.`,
		Example: "  volley token revoke k3v5mq2xya",
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: remoteCompleter(a, 1, offerTokens),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSession(cmd.Context(), func(s *session) error {
				_, err := s.RevokeToken(cmd.Context(), tokenID(args[0]))
				if err != nil {
					return err
				}
				a.printf("token %s is revoked\n", tokenID(args[0]))
				return nil
			})
		},
	}
}

// tokenID extracts the id from a whole token, so that its secret is not sent.
func tokenID(text string) string {
	if parts := strings.Split(text, "."); len(parts) == 4 {
		return parts[1]
	}
	return text
}
