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
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/plainerror"
	"github.com/volley-batch/volley/coordinator/api"
	"github.com/volley-batch/volley/coordinator/awsbatch"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/aws/awsstack"
	"github.com/volley-batch/volley/internal/aws/cloudformation"
	"github.com/volley-batch/volley/internal/text/render"
)

// awsApplyOptions are the flags of volley aws apply.
type awsApplyOptions struct {
	stack                          awsstack.Stack
	parameters, imports, resources []string
	region                         string
	delete                         bool
	deploy                         awsDeployFlags
}

func newAwsApplyCommand(a *app) *cobra.Command {
	var o awsApplyOptions
	c := &cobra.Command{
		Use:   "apply TEMPLATE",
		Short: "Create or update the AWS Batch resources of a CloudFormation template",
		Long: `Create the compute environments, queues, job definitions, scheduling policies and
consumable resources of a template in YAML or JSON. Rules and schedules of EventBridge
that submit a job become schedules, and rules that send job events to an SNS topic
become receivers. Other resources are left out and listed, topics too: name one that
exists with --resource. Roles, subnets, security groups and launch templates need no
value; for one that a job needs, the error names the flag.

Apply it again to update the stack, or to go on after an error. Values that you do not
give stay those of the last apply, except secrets (NoEcho). A changed job definition gets
a new revision. A resource that has left the template is deleted, unless it has
DeletionPolicy: Retain. It needs the role operator.

--template-file, --stack-name and --parameter-overrides work as in the AWS CLI.`,
		Example: "  volley aws apply batch.yaml --parameter Image=python:3.13\n  volley aws apply batch.yaml --dry-run\n  volley aws apply batch.yaml --delete",
		Args:    cobra.ArbitraryArgs,
		RunE:    func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), a, args) },
	}
	f := c.Flags()
	f.StringArrayVar(&o.parameters, "parameter", nil, "`NAME=VALUE` of a parameter; repeatable")
	f.StringArrayVar(&o.imports, "import", nil, "`NAME=VALUE` for Fn::ImportValue or {{resolve:NAME}}, unless another stack exports it; repeatable")
	f.StringArrayVar(&o.resources, "resource", nil, "`ID[.ATTRIBUTE]=VALUE` for Ref or Fn::GetAtt of a resource that is left out; repeatable")
	f.StringVar(&o.stack.Name, "stack", "", "`name` of the stack (default: that of the file)")
	f.StringVar(&o.region, "region", "", "`region` in ARNs and AWS::Region (default: that of the stack, else $AWS_REGION, else us-east-1)")
	f.BoolVar(&o.stack.Adopt, "adopt", false, "take over resources that exist and belong to no stack")
	f.BoolVar(&o.delete, "delete", false, "delete the stack's resources; with --stack it needs no TEMPLATE")
	f.BoolVar(&o.stack.DryRun, "dry-run", false, "only check the template, and show what would change")
	f.BoolVar(&o.stack.TerminateJobs, "terminate-jobs", false, "delete a queue even if that ends unfinished jobs")
	f.BoolVar(&o.stack.ResetValues, "reset-values", false, "forget the values of earlier applies")
	f.BoolVar(&o.stack.RevealSecrets, "reveal-secrets", false, "store secrets (NoEcho) in resources and exports, where every user can read them")
	o.deploy.register(f, &o.stack.Name)
	return c
}

func (o *awsApplyOptions) run(ctx context.Context, a *app, args []string) (err error) {
	args, overrides, err := o.deploy.splitArguments(args)
	if err != nil {
		return err
	}
	o.parameters = append(overrides, o.parameters...)
	if len(args) > 1 {
		name, _, _ := strings.Cut(args[1], "=") // the value may be secret
		return usagef("give one TEMPLATE, not also %.80q; each parameter needs its own --parameter", name)
	}
	if len(args) == 0 && (!o.delete || o.stack.Name == "") {
		return usagef("give a TEMPLATE, or --delete with --stack NAME")
	}
	env := awsEnvOptions{region: o.region}
	if err := env.checkAndFillDefaults(a.getenv); err != nil {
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
	s, err := opener(a).Open(ctx, folder.Needs{Create: !o.delete})
	if err != nil {
		return err
	}
	defer s.CloseWithError(&err)
	if err := checkMayApply(ctx, s); err != nil {
		return err
	}
	if err := o.connectStack(ctx, s, env.region); err != nil {
		return err
	}
	o.stack.RegionGuessed = cmp.Or(o.region, a.getenv("AWS_REGION"), a.getenv("AWS_DEFAULT_REGION")) == ""
	o.stack.Waiting = func(stack string) {
		fmt.Fprintf(a.err, "waiting for another apply, of the stack %s\n", render.Clean(stack))
	}
	a.signals.hasLastCall.Store(true) // to release the lock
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
	err = cmp.Or(err, printStackReport(a, report))
	if err == nil && slices.ContainsFunc(report.Changes, func(c awsstack.Change) bool { return c.Noun == "schedule" && c.Effect != "" }) {
		hold, err := describeScheduleHold(ctx, s)
		if hold != "" {
			fmt.Fprintln(a.err, hold)
		}
		return err
	}
	return err
}

// checkMayApply refuses a dry run too, which is to fail wherever the apply would.
func checkMayApply(ctx context.Context, s *session) error {
	me, err := s.CertifiedUser(ctx)
	if err != nil || me == nil || isOperator(me) {
		return err
	}
	return refusedf("only operators may apply or delete a stack, since it changes what all users share, and %s has the role %s: ask an operator to run this. "+
		"A submitter can register job definitions with `aws batch register-job-definition`", render.Clean(me.GetName()), render.Clean(me.GetRole()))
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

// connectStack lets the stack run the operations of AWS Batch here, over the session's connection. So it needs no --http and no key.
func (o *awsApplyOptions) connectStack(ctx context.Context, s *session, region string) error {
	settings, err := s.Aws().Settings(ctx)
	if err != nil {
		return err
	}
	call := &awsbatch.Call{JobPrefix: settings.GetJobIdPrefix(), Settings: settings.GetSettings()}
	call.Region, call.Account = region, settings.GetSettings().GetAccount()
	o.stack.Scope, o.stack.RegionGiven = call.Scope, o.region != ""
	o.stack.Conn, o.stack.CheckRequest = s.Aws().Conn(), api.CheckSettingRequest
	o.stack.NewInvoker = func(conn grpc.ClientConnInterface, scope awsid.Scope) awsstack.Invoker {
		service, scoped := awsbatch.NewService(conn), *call
		scoped.Scope = scope
		return func(ctx context.Context, operation string, request []byte) ([]byte, error) {
			return service.Invoke(ctx, &scoped, operation, request)
		}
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
	lines := strings.Split(plainerror.Describe(err), "\n")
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
	if len(report.Changes) > 0 && !report.Planned {
		e.Msg += "\nwhat is listed above is done; the same command goes on from there"
	}
	return e
}

// leftOutNotes say what follows from leaving out a type, where that is easily missed.
var leftOutNotes = map[string]string{
	"AWS::Events::Rule":           "no job is submitted by it, and no event is delivered",
	"AWS::Scheduler::Schedule":    "no job is submitted by it",
	"AWS::SNS::Topic":             "no topic or subscription is created",
	"AWS::CloudFormation::Stack":  "apply its template separately",
	"AWS::SecretsManager::Secret": "store its value under its name, with `volley aws set --value-from`",
}

// maxPropertiesShown keeps the line of an update readable.
const maxPropertiesShown = 6

// changeText is such as "would be updated: Priority 1 -> 2".
func changeText(c awsstack.Change, planned bool) string {
	text := string(c.Action)
	if c.Action == awsstack.Unchanged {
		return text
	}
	if planned {
		text = "would be " + text
	}
	if c.Jobs > 0 {
		text += ", which terminates " + render.Plural(c.Jobs, "job")
	}
	if len(c.Properties) > 0 {
		text += ": " + strings.Join(c.Properties[:min(len(c.Properties), maxPropertiesShown)], ", ")
	}
	if more := len(c.Properties) - maxPropertiesShown; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	// In an update it would read like the change.
	if len(c.Dropped) > 0 && c.Action != awsstack.Updated {
		text += ", without " + strings.Join(c.Dropped, ", ")
	}
	return text
}

func printStackReport(a *app, r *awsstack.Report) error {
	for _, warning := range r.Warnings {
		a.showWarnings(warning) // singly, so that none is left out: no other command lists them
	}
	var b strings.Builder
	if len(r.Changes) > 0 {
		t := render.Table{Header: []string{"RESOURCE", "TYPE", "NAME", "RESULT"}, Style: a.outStyle()}
		for _, c := range r.Changes {
			t.Add(c.ID, c.Noun, c.Name, changeText(c, r.Planned))
		}
		fmt.Fprintf(&b, "stack %s\n", r.Stack)
		for _, note := range r.Values {
			fmt.Fprintf(&b, "  %s\n", render.Clean(note.String()))
		}
		if err := t.Write(&b); err != nil {
			return err
		}
		heading := "\nrules:\n"
		for _, c := range r.Changes {
			if c.Effect != "" {
				fmt.Fprintf(&b, "%s  %s\n", heading, render.Clean(c.Name+" "+c.Effect))
				heading = ""
			}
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
