// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newAwsKeyCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "key COMMAND",
		Short: "Create, list and revoke access keys",
		Long: `A request to the AWS Batch endpoint has the rights of the key that has signed it.
Admins manage all keys, and everybody else their own.`,
		Example: "  volley aws key create --user airflow --role submitter",
	}, newAwsKeyCreateCommand(a), newAwsKeyLsCommand(a), newAwsKeyRevokeCommand(a))
}

func newAwsKeyCreateCommand(a *app) *cobra.Command {
	var env awsEnvOptions
	var ttl time.Duration
	var fromEnv bool
	key := &volleyv1.AwsKey{}
	c := &cobra.Command{
		Use:   "create --role ROLE",
		Short: "Create an access key",
		Long: `Create an access key, and print it like volley aws env. Its secret is shown only once.

  viewer     describe jobs, and read the output of their own and their groups'
  submitter  register definitions; submit, cancel and terminate their own jobs
  operator   all jobs; queues, compute environments, policies, consumable resources

Admins create keys for anybody. Other keys have at most the rights of their creator, and
end with the creator's present certificate.

Clients sign for all services with one key. For one that needs S3 too, such as Nextflow,
--from-env makes the endpoint accept the key that the S3 store knows.`,
		Example: "  volley aws key create --user airflow --role submitter --group etl > airflow.env\n  volley aws key create --role viewer --ttl 1d -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var secret string
			if fromEnv {
				if key.Id, secret = a.getenv("AWS_ACCESS_KEY_ID"), a.getenv("AWS_SECRET_ACCESS_KEY"); key.GetId() == "" || secret == "" {
					return usagef("--from-env: export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY first")
				}
			}
			return createAwsKey(cmd.Context(), a, key, secret, ttl, env)
		},
	}
	f := c.Flags()
	f.StringVar(&key.Role, "role", "", "`role` that the key grants (required)")
	f.StringVar(&key.User, "user", "", "`name` of the user who owns its jobs (default: yours)")
	f.StringSliceVar(&key.Groups, "group", nil, "`group` of the user; the first is the default of their jobs (repeatable)")
	f.StringSliceVar(&key.Leads, "lead", nil, "`group` that the user is in and leads, which lets them change its jobs (repeatable)")
	durationFlag(f, &ttl, "ttl", 0, "how long the key is valid (default: until it is revoked)")
	f.BoolVar(&fromEnv, "from-env", false, "import $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY instead of generating a key")
	completeWords(c, "role", "viewer, submitter, operator or admin")
	env.register(c)
	a.outputFlag(c, "table", "table, json or yaml")
	return c
}

// createAwsKey generates a key, or imports one if secret is not empty.
func createAwsKey(ctx context.Context, a *app, key *volleyv1.AwsKey, secret string, ttl time.Duration, env awsEnvOptions) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	if key.GetRole() == "" {
		return usagef("--role is missing: viewer, submitter, operator or admin")
	}
	if ttl != 0 && ttl < time.Second {
		return usagef("--ttl %v: want at least 1s", ttl)
	}
	if err := env.checkAndFillDefaults(a.getenv); err != nil {
		return err
	}
	for _, group := range key.GetLeads() {
		if !slices.Contains(key.GetGroups(), group) {
			key.Groups = append(key.Groups, group)
		}
	}
	asData := format == render.FormatJSON || format == render.FormatYAML
	return a.withSession(ctx, func(s *session) error {
		if !asData {
			if err := env.findURL(ctx, s); err != nil {
				return err
			}
		}
		if ttl != 0 {
			key.ExpiresAt = time.Now().Add(ttl).UnixMilli()
		}
		var r *volleyv1.CreateAwsKeyResponse
		if secret != "" {
			env.keepSession = true
			r, err = s.Aws().ImportKey(ctx, key, secret)
		} else {
			r, err = s.Aws().CreateKey(ctx, key)
		}
		if err != nil {
			return err
		}
		if asData {
			return render.One(a.out, format, render.Message(r))
		}
		made, until := r.GetKey(), "it is revoked"
		if made.GetExpiresAt() != 0 {
			until = render.Time(made.GetExpiresAt())
		}
		fmt.Fprintf(a.err, "key %s: for %s/%s, until %s\n", made.GetId(), made.GetRole(), made.GetUser(), until)
		_, err = fmt.Fprint(a.out, env.shellLines(made.GetId(), r.GetSecret()))
		return err
	})
}

func newAwsKeyLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List access keys",
		Long:  "List your access keys, oldest first; for admins, those of all users.",
		Args:  cobra.NoArgs,
	}
	return listCommand(a, c, "access keys", awsKeyListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.AwsKey, error) {
		return s.Aws().Keys(ctx)
	})
}

func awsKeyListing(now time.Time) render.Listing[*volleyv1.AwsKey] {
	type key = *volleyv1.AwsKey
	return render.Listing[key]{
		Name: key.GetId,
		Columns: []render.Column[key]{
			{Name: "KEY", Cell: key.GetId},
			{Name: "USER", Cell: key.GetUser},
			{Name: "ROLE", Cell: key.GetRole},
			{Name: "GROUPS", Sparse: true, Cell: func(k key) string { return groupsText(k.GetGroups(), k.GetLeads()) }},
			{Name: "STATE", Cell: func(k key) string { return awsKeyState(k, now) }},
			{Name: "PERSONAL", Cell: func(k key) string { return yesOrNo(k.GetPersonal()) }},
			{Name: "EXPIRES", Cell: func(k key) string {
				if k.GetExpiresAt() == 0 {
					return "never"
				}
				return render.Time(k.GetExpiresAt())
			}},
			{Name: "CREATED", Wide: true, Cell: func(k key) string { return render.Time(k.GetCreatedAt()) }},
			{Name: "CREATED BY", Wide: true, Cell: key.GetCreatedBy},
		},
	}
}

func awsKeyState(k *volleyv1.AwsKey, now time.Time) string {
	switch {
	case k.GetRevokedAt() != 0:
		return "REVOKED"
	case k.GetExpiresAt() != 0 && k.GetExpiresAt() <= now.UnixMilli():
		return "EXPIRED"
	}
	return "VALID"
}

func newAwsKeyRevokeCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke KEY...",
		Short: "Revoke access keys",
		Long: `Revoke access keys at once, on all coordinators. Their jobs go on. KEY is an id from
volley aws key ls. volley identity revoke also revokes all keys of that user.`,
		Example: "  volley aws key revoke VKIA3V5MQ2XYAK7D4RTC",
		Args:    cobra.MinimumNArgs(1),

		ValidArgsFunction: remoteCompleter(a, 0, offerAwsKeys),
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeEach(cmd.Context(), a, args, func(s *session, id string) (string, error) {
				return "key " + id + " is revoked", s.Aws().RevokeKey(cmd.Context(), id)
			})
		},
	}
}

func offerAwsKeys(ctx context.Context, s *session, args []string, prefix string) (list []cobra.Completion, err error) {
	keys, err := s.Aws().Keys(ctx)
	for _, k := range keys {
		if k.GetRevokedAt() == 0 && strings.HasPrefix(k.GetId(), prefix) && !slices.Contains(args, k.GetId()) {
			list = append(list, cobra.CompletionWithDesc(k.GetId(), k.GetRole()+"/"+k.GetUser()))
		}
	}
	return list, err
}
