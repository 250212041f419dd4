// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/awsbatch"
	"github.com/volley-batch/volley/internal/awsstack"
	"github.com/volley-batch/volley/internal/cloudformation"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awsApplyOptions are the flags of volley aws apply.
type awsApplyOptions struct {
	stack                          awsstack.Stack
	parameters, imports, resources []string
	region                         string
	delete                         bool
}

func newAwsApplyCommand(a *app) *cobra.Command {
	var o awsApplyOptions
	c := &cobra.Command{
		Use:   "apply TEMPLATE",
		Short: "Create or update the AWS Batch resources of a CloudFormation template",
		Long: `Create the compute environments, queues, job definitions, scheduling policies and
consumable resources of a template in YAML or JSON. Other resources are left out and
listed. Roles, subnets, security groups and launch templates need no value; for one
that a job needs, the error names the flag.

Apply it again, with all its flags, to update the stack or to go on after an error. A
changed job definition gets a new revision. A resource that has left the template is
deleted, unless it has DeletionPolicy: Retain. Deleting a queue terminates its jobs.`,
		Example: "  volley aws apply batch.yaml --parameter Image=python:3.13\n  volley aws apply batch.yaml --dry-run\n  volley aws apply batch.yaml --delete",
		Args:    cobra.MaximumNArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), a, args) },
	}
	f := c.Flags()
	f.StringArrayVar(&o.parameters, "parameter", nil, "`NAME=VALUE` of a parameter; repeatable")
	f.StringArrayVar(&o.imports, "import", nil, "`NAME=VALUE` for Fn::ImportValue or {{resolve:NAME}}, unless another stack exports it; repeatable")
	f.StringArrayVar(&o.resources, "resource", nil, "`ID[.ATTRIBUTE]=VALUE` for Ref or Fn::GetAtt of a resource that is left out; repeatable")
	f.StringVar(&o.stack.Name, "stack", "", "`name` of the stack (default: that of the file)")
	f.StringVar(&o.region, "region", "", "`region` in ARNs and AWS::Region (default: $AWS_REGION, else us-east-1)")
	f.BoolVar(&o.stack.Adopt, "adopt", false, "take over resources that exist and belong to no stack")
	f.BoolVar(&o.delete, "delete", false, "delete the stack's resources; with --stack it needs no TEMPLATE")
	f.BoolVar(&o.stack.DryRun, "dry-run", false, "only show what would change")
	return c
}

func (o *awsApplyOptions) run(ctx context.Context, a *app, args []string) (err error) {
	if len(args) == 0 && (!o.delete || o.stack.Name == "") {
		return usagef("give a TEMPLATE, or --delete with --stack NAME")
	}
	env := awsEnvOptions{region: o.region}
	if err := env.complete(a.getenv); err != nil {
		return err
	}
	values, err := o.parseValues()
	if err != nil {
		return err
	}
	var template *cloudformation.Template
	if len(args) == 1 {
		if o.stack.Source, err = filepath.Abs(args[0]); err != nil {
			return err
		}
	}
	if !o.delete {
		if template, err = readCloudFormation(args[0]); err != nil {
			return cleanLines(err)
		}
	}
	s, err := a.openSession(ctx, sessionOptions{create: !o.delete})
	if err != nil {
		return err
	}
	defer s.closeWithError(&err)
	if err := o.connect(ctx, s, env.region); err != nil {
		return err
	}
	var report *awsstack.Report
	if o.delete {
		report, err = o.stack.Delete(ctx)
	} else {
		report, err = o.stack.Apply(ctx, template, values)
	}
	if err == nil && o.delete && !report.Existed {
		return &client.Error{Kind: client.NotFound, Msg: "there is no stack " + report.Stack}
	}
	if err != nil {
		err = stackError(ctx, report, err)
	}
	return cmp.Or(err, printStackReport(a, report, o.stack.DryRun))
}

func (o *awsApplyOptions) parseValues() (values awsstack.Values, err error) {
	if values.Parameters, err = parseNamedValues("--parameter", o.parameters); err != nil {
		return values, err
	}
	if values.Imports, err = parseNamedValues("--import", o.imports); err != nil {
		return values, err
	}
	values.Attributes, err = parseNamedValues("--resource", o.resources)
	return values, err
}

func parseNamedValues(flag string, pairs []string) (map[string]string, error) {
	values := map[string]string{}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			return nil, usagef("%s %.80q: want NAME=VALUE", flag, pair)
		}
		values[name] = value
	}
	return values, nil
}

// connect lets the stack run the operations of AWS Batch here, over the session's connection. So it needs no --http and no key.
func (o *awsApplyOptions) connect(ctx context.Context, s *session, region string) error {
	settings, err := s.Aws().Settings(ctx)
	if err != nil {
		return err
	}
	conn := s.Aws().Conn()
	service := awsbatch.NewService(conn)
	call := &awsbatch.Call{JobPrefix: settings.GetJobIdPrefix(), Settings: settings.GetSettings()}
	call.Region, call.Account = region, settings.GetSettings().GetAccount()
	o.stack.Scope, o.stack.Records = call.Scope, volleyv1.NewAwsServiceClient(conn)
	o.stack.Invoke = func(ctx context.Context, operation string, request []byte) ([]byte, error) {
		return service.Invoke(ctx, call, operation, request)
	}
	o.stack.StartError = func(request []byte) string { return awsbatch.StartError(call, request) }
	return nil
}

func readCloudFormation(path string) (*cloudformation.Template, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(f, cloudformation.MaxSize+1))
	if err != nil {
		return nil, err
	}
	return cloudformation.Parse(path, data)
}

// cleanLines makes an error that quotes a template safe for a terminal.
func cleanLines(err error) error {
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		lines[i] = render.Clean(line)
	}
	return errors.New(strings.Join(lines, "\n"))
}

// stackError gives the error of a stack its exit status.
func stackError(ctx context.Context, report *awsstack.Report, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if _, inTemplate := errors.AsType[*cloudformation.Error](err); inTemplate || errors.Is(err, awsstack.ErrBadName) {
		return cleanLines(err)
	}
	e := &client.Error{Kind: client.Refused, Msg: cleanLines(err).Error(), Err: err}
	if aws, ok := errors.AsType[*awsbatch.Error](err); ok && aws.Status >= http.StatusInternalServerError || client.Kind(err) == client.Unreachable {
		e.Kind = client.Unreachable
	}
	if len(report.Changes) > 0 {
		e.Msg += "\nwhat is listed above is done; the same command goes on from there"
	}
	return e
}

// leftOutNotes say what follows from leaving out a type, where that is easily missed.
var leftOutNotes = map[string]string{
	"AWS::Events::Rule":           "no job is submitted by it, and no event is delivered",
	"AWS::Scheduler::Schedule":    "no job is submitted by it",
	"AWS::CloudFormation::Stack":  "apply its template separately",
	"AWS::SecretsManager::Secret": "store its value under its name, with `volley aws set --secret`",
}

func printStackReport(a *app, r *awsstack.Report, dryRun bool) error {
	for _, warning := range r.Warnings {
		fmt.Fprintln(a.err, "warning:", render.Clean(warning))
	}
	var b strings.Builder
	if len(r.Changes) > 0 {
		t := render.Table{Header: []string{"RESOURCE", "TYPE", "NAME", "RESULT"}, Style: a.outStyle()}
		for _, c := range r.Changes {
			result := string(c.Action)
			if dryRun && c.Action != awsstack.Unchanged {
				result = "would be " + result
			}
			if len(c.Dropped) > 0 && c.Action != awsstack.Unchanged {
				result += ", without " + strings.Join(c.Dropped, ", ")
			}
			t.Add(c.ID, c.Noun, c.Name, result)
		}
		fmt.Fprintf(&b, "stack %s\n", r.Stack)
		if err := t.Write(&b); err != nil {
			return err
		}
	} else if len(r.LeftOut) > 0 {
		b.WriteString("the template has no resource of AWS Batch to create\n")
	}
	var types []string
	ids := map[string][]string{}
	for _, left := range r.LeftOut {
		if ids[left.Type] == nil {
			types = append(types, left.Type)
		}
		ids[left.Type] = append(ids[left.Type], left.ID)
	}
	if len(types) > 0 {
		b.WriteString("\nleft out:\n")
	}
	for _, kind := range types {
		line := kind + ": " + strings.Join(ids[kind], ", ")
		if note := leftOutNotes[kind]; note != "" {
			line += " (" + note + ")"
		}
		fmt.Fprintf(&b, "  %s\n", render.Clean(line))
	}
	if len(r.Outputs) > 0 {
		b.WriteString("\noutputs:\n")
	}
	for _, output := range r.Outputs {
		line := output.Name + " = " + output.Value
		if output.Unknown {
			line = output.Name + " has no value here"
		}
		fmt.Fprintf(&b, "  %s\n", render.Clean(line))
	}
	_, err := io.WriteString(a.out, b.String())
	return err
}
