// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newAwsShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "show",
		Short: "Show the address and settings of the endpoint",
		Long:  "Show the address and settings of the AWS Batch endpoint. Of secrets it shows the names.",
		Args:  cobra.NoArgs,
	}
	return showCommand(a, c, "table, json or yaml",
		func(ctx context.Context, s *session, _ []string) (*volleyv1.GetAwsSettingsResponse, error) {
			return s.Aws().Settings(ctx)
		},
		func(r *volleyv1.GetAwsSettingsResponse, _ render.Format) error {
			return printFields(a, append([][2]string{{"url", cmp.Or(r.GetUrl(), "none: no coordinator with --http")}}, awsSettingsRows(r.GetSettings())...))
		})
}

// awsSettingsRows names each setting like its flag.
func awsSettingsRows(s *volleyv1.AwsSettings) [][2]string {
	rows := [][2]string{
		{"account", s.GetAccount()},
		{"host-image", s.GetHostImage()},
		{"max-array-size", fmt.Sprint(s.GetMaxArraySize())},
		{"max-ids-per-call", fmt.Sprint(s.GetMaxIdsPerCall())},
		{"max-attempts", fmt.Sprint(s.GetMaxAttempts())},
		{"max-dependencies", fmt.Sprint(s.GetMaxDependencies())},
	}
	if s.GetLaunchPool() != "" {
		rows = append(rows, [2]string{"launch-pool", s.GetLaunchPool()})
	}
	for _, e := range s.GetTaskEnv() {
		rows = append(rows, [2]string{"env", e.GetName() + "=" + e.GetValue()})
	}
	for _, v := range s.GetTaskSecrets() {
		if name, onlyForValueFrom := awsid.SecretName(v.GetName()); onlyForValueFrom {
			rows = append(rows, [2]string{"value-from", name})
		} else {
			rows = append(rows, [2]string{"secret", name})
		}
	}
	return rows
}

// taskVariableChanges are the flags of volley aws set that change the variables of tasks.
type taskVariableChanges struct{ env, secrets, valueFrom, unset []string }

// parse returns the variables that are set, and the names of all that change.
func (c *taskVariableChanges) parse(getenv func(string) string) (set *volleyv1.AwsSettings, names []string, err error) {
	set, names = &volleyv1.AwsSettings{}, slices.Clone(c.unset)
	for _, arg := range c.env {
		name, value, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, nil, usagef("--env %q: want NAME=VALUE", arg)
		}
		set.TaskEnv, names = append(set.TaskEnv, &volleyv1.EnvVar{Name: name, Value: value}), append(names, name)
	}
	for i, name := range slices.Concat(c.secrets, c.valueFrom) {
		flag, prefix := "--secret", ""
		if i >= len(c.secrets) {
			flag, prefix = "--value-from", awsid.ValueFromPrefix
		}
		if name, _, ok := strings.Cut(name, "="); ok {
			return nil, nil, usagef("%[1]s %[2]s=…: other users can see arguments, so give the value as a variable: %[2]s=… volley aws set %[1]s %[2]s", flag, name)
		}
		if getenv(name) == "" {
			return nil, nil, usagef("%s %s: this command's environment has no value for it", flag, name)
		}
		set.TaskSecrets, names = append(set.TaskSecrets, &volleyv1.Secret{Name: prefix + name, Value: getenv(name)}), append(names, name)
	}
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			return nil, nil, usagef("the variable %s is named twice", name)
		}
	}
	return set, names, nil
}

// keepOtherVariables gives next the present variables whose names are not in changed.
func (c *taskVariableChanges) keepOtherVariables(next, present *volleyv1.AwsSettings, changed []string) error {
	missing := slices.Clone(c.unset)
	isChanged := func(stored string) bool {
		name, _ := awsid.SecretName(stored)
		missing = slices.DeleteFunc(missing, func(m string) bool { return m == name })
		return slices.Contains(changed, name)
	}
	next.TaskEnv = append(slices.DeleteFunc(present.GetTaskEnv(), func(e *volleyv1.EnvVar) bool { return isChanged(e.GetName()) }), next.GetTaskEnv()...)
	next.TaskSecrets = append(slices.DeleteFunc(present.GetTaskSecrets(), func(v *volleyv1.Secret) bool { return isChanged(v.GetName()) }), next.GetTaskSecrets()...)
	if len(missing) > 0 {
		return &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("--unset %s: there is no such variable; `volley aws show` lists them", missing[0])}
	}
	return nil
}

func newAwsSetCommand(a *app) *cobra.Command {
	next := &volleyv1.AwsSettings{}
	var variables taskVariableChanges
	c := &cobra.Command{
		Use:   "set",
		Short: "Change the settings of the endpoint",
		Long: `Change the settings of the AWS Batch endpoint, on all coordinators. Settings that are
not given stay as they are; 0 or '' restores a default. The limits begin as those of AWS.

--env and --secret give a variable to all jobs that are submitted through the endpoint
from now on, unless they set it themselves. A secret of --value-from reaches only the
jobs that name it: PROD_DB is that of "valueFrom": "/prod/db". Secrets are stored
encrypted, but whoever may submit a job can have them printed.`,
		Example: "  volley aws set --max-array-size 1000000\n  volley aws set --env AWS_ENDPOINT_URL_S3=http://store:9000 --secret AWS_SECRET_ACCESS_KEY",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			set, changed, err := variables.parse(a.getenv)
			if err != nil {
				return err
			}
			next.TaskEnv, next.TaskSecrets = set.GetTaskEnv(), set.GetTaskSecrets()
			var fields []string
			for _, flag := range []string{"account", "host-image", "max-array-size", "max-ids-per-call", "max-attempts", "max-dependencies", "launch-pool"} {
				if cmd.Flags().Changed(flag) {
					fields = append(fields, strings.ReplaceAll(flag, "-", "_"))
				}
			}
			if len(fields)+len(changed) == 0 {
				return usagef("aws set: nothing to set; `volley aws show` shows the settings")
			}
			return withSettings(cmd.Context(), a, func(s *session) error {
				if len(changed) > 0 {
					present, err := s.Aws().Settings(cmd.Context())
					if err != nil {
						return err
					}
					if err := variables.keepOtherVariables(next, present.GetSettings(), changed); err != nil {
						return err
					}
					fields = append(fields, "task_env", "task_secrets")
				}
				all, err := s.Aws().UpdateSettings(cmd.Context(), next, fields...)
				if err != nil {
					return err
				}
				return printFields(a, awsSettingsRows(all))
			})
		},
	}
	f := c.Flags()
	f.StringVar(&next.Account, "account", "", "the 12 `digits` in ARNs")
	f.StringVar(&next.HostImage, "host-image", "", "`name` of the image that runs a job as a process of the node")
	f.Uint64Var(&next.MaxArraySize, "max-array-size", 0, "most `children` of an array job")
	f.Uint32Var(&next.MaxIdsPerCall, "max-ids-per-call", 0, "most `ids` in one DescribeJobs")
	f.Uint32Var(&next.MaxAttempts, "max-attempts", 0, "most `attempts` of a job")
	f.Uint32Var(&next.MaxDependencies, "max-dependencies", 0, "most `jobs` that a job depends on")
	f.StringVar(&next.LaunchPool, "launch-pool", "", "let managed compute environments that are created from now on launch instances, which costs money, with the settings of this EC2 `pool`")
	f.StringArrayVar(&variables.env, "env", nil, "a variable for tasks, as `NAME=VALUE` (repeatable)")
	f.StringArrayVar(&variables.secrets, "secret", nil, "`name` of a secret variable for tasks; the value comes from this command's environment (repeatable)")
	f.StringArrayVar(&variables.valueFrom, "value-from", nil, "like --secret, but only for jobs that have this `name` in a valueFrom (repeatable)")
	f.StringArrayVar(&variables.unset, "unset", nil, "`name` of a variable or secret to remove (repeatable)")
	return c
}
