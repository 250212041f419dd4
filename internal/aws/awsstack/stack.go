// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/aws/cloudformation"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Stack says which stack is meant, and where it is.
type Stack struct {
	// Name is empty for that of the template's file. Since many are called template.yaml, a stack
	// of that name is then only used if it has the same Source.
	Name string
	// Source is the absolute path of the template.
	Source string
	// DryRun only reports what would be done, or refused.
	DryRun bool
	// Adopt lets the stack take over resources that exist and belong to no stack.
	Adopt bool
	// TerminateJobs lets it delete a queue that has unfinished jobs.
	TerminateJobs bool
	// RevealSecrets lets a secret into resources and exports, which are stored in clear and which everybody may read.
	RevealSecrets bool
	// ResetValues forgets the values and the region of earlier applies.
	ResetValues bool

	// Scope has the region of a new stack; with RegionGiven also that of an old one.
	Scope       awsid.Scope
	RegionGiven bool
	// RegionGuessed: not even the environment has named one.
	RegionGuessed bool
	Conn          grpc.ClientConnInterface
	// NewInvoker returns the operations of AWS Batch on a connection, which is Conn with a lock or without writes.
	NewInvoker func(grpc.ClientConnInterface, awsid.Scope) Invoker
	// CheckRequest returns what the coordinator would refuse a write with.
	CheckRequest func(proto.Message) error
	// Waiting may be nil. It is called if an apply of that stack, which may be another, must end first.
	Waiting func(stack string)
	// StartError takes a request of RegisterJobDefinition, and returns why none of its jobs would start, or "".
	StartError func(request []byte) string
}

// Values are the inputs of a template, as in [cloudformation.Inputs]. Imports overrule the exports of other stacks.
type Values struct{ Parameters, Imports, Attributes map[string]string }

// Action is what is done to a resource.
type Action string

// The actions.
const (
	Created   Action = "created"
	Updated   Action = "updated"
	Adopted   Action = "adopted"
	Unchanged Action = "unchanged"
	Deleted   Action = "deleted"
	// Retained is a resource that stays, and no longer belongs to the stack.
	Retained Action = "retained"
)

// Change is what has been done to one resource.
type Change struct {
	Action Action
	// ID is the logical id, and Noun is such as "job queue".
	ID, Noun string
	// Name includes the revision of a job definition.
	Name string
	// Dropped names the properties that have no value and need none.
	Dropped []string
	// Properties says which have changed in an update, each such as "Priority 1 -> 2".
	Properties []string
	// Jobs is the number of unfinished jobs that end with a deleted queue.
	Jobs uint64
	// Effect says what a schedule or receiver does, as a sentence without its subject.
	Effect string
}

// Output is an output of the template.
type Output struct {
	Name, Value string
	// Unknown is set if it depends on something that is left out.
	Unknown bool
}

// Report says what has been done. After an error it has the changes up to there.
type Report struct {
	Stack string
	// Existed is whether there was such a stack before.
	Existed bool
	// Planned is set if nothing has been done: the changes are those that would be.
	Planned bool
	Values  []ValueNote
	Changes []Change
	LeftOut []*cloudformation.Resource
	Outputs []Output
	// The texts of Warnings begin with file and line.
	Warnings []*volleyv1.Finding
}

// Apply makes the stack's resources those of the template. Values that are not given stay those of the last apply.
// The report is never nil.
func (s Stack) Apply(ctx context.Context, t *cloudformation.Template, given Values) (*Report, error) {
	return s.rehearseAndRun(ctx, func(r *reconciler) error {
		if err := checkSpelling(t, r.record); err != nil {
			return err
		}
		last := r.record.Values
		if s.ResetValues {
			last = rememberedValues{}
		}
		all, next, err := completeValues(t, given, last)
		if err != nil {
			return err
		}
		if r.report.Existed {
			r.report.Values = append(r.report.Values, noteValues(t, given, r.record.Values, next)...)
		}
		r.record.Values = next
		return applyTemplate(ctx, r, t, all)
	})
}

// Delete deletes the stack and its resources. The report is never nil.
func (s Stack) Delete(ctx context.Context) (*Report, error) {
	return s.rehearseAndRun(ctx, func(r *reconciler) error {
		if err := r.setExports(nil); err != nil {
			return err
		}
		return r.deleteUnwanted(ctx, nil)
	})
}

// rehearseAndRun calls work in a rehearsal, and then for real.
func (s Stack) rehearseAndRun(ctx context.Context, work func(*reconciler) error) (*Report, error) {
	name := cmp.Or(s.Name, nameOfFile(s.Source))
	if !stackNameRE.MatchString(name) {
		return &Report{}, fmt.Errorf("%.140q %w: give --stack 1 to 128 letters, digits, '-' and '_'", name, ErrBadName)
	}
	conn := s.Conn
	if !s.DryRun {
		l, err := s.lockUnchanged(ctx, name)
		if err != nil {
			return &Report{}, err
		}
		defer l.release(ctx)
		conn = lockedConn{conn, l}
	}
	plan, err := s.newReconciler(ctx, name, newRehearsal(conn, s.CheckRequest))
	if err == nil {
		err = work(plan)
	}
	if err == nil {
		err = plan.saveRecord(ctx)
	}
	if err != nil {
		return &Report{}, err
	}
	if !s.TerminateJobs {
		err = plan.jobs.unfinishedJobsErrors()
	}
	if s.DryRun || err != nil {
		plan.report.Planned = true
		return plan.report, err
	}
	r, err := s.newReconciler(ctx, name, conn)
	if err != nil {
		return &Report{}, err
	}
	r.jobs.refuses = !s.TerminateJobs
	err = work(r)
	// What is done is recorded after an error too. If this fails as well, the next apply finds it out.
	return r.report, cmp.Or(err, r.saveRecord(ctx))
}

// lockUnchanged fails if another apply changes the stack while this one waits, since neither user would know whose values are in force.
func (s Stack) lockUnchanged(ctx context.Context, name string) (*lock, error) {
	records := volleyv1.NewAwsServiceClient(s.Conn)
	request := &volleyv1.ListAwsRecordsRequest{Kind: stackKind, Name: name}
	before, err := records.ListAwsRecords(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("read the stack %s: %w", name, err)
	}
	l, err := acquireLock(ctx, records, name, s.Waiting)
	if err != nil {
		return nil, err
	}
	after, err := records.ListAwsRecords(ctx, request)
	if err == nil && !proto.Equal(before, after) {
		err = fmt.Errorf("another apply has changed the stack %s meanwhile, so this one has done nothing: see `volley aws stacks %[1]s`, and run it again if it is still wanted", name)
	}
	if err != nil {
		l.release(ctx)
		return nil, err
	}
	return l, nil
}

// ErrBadName is in the error for a name that no stack can have.
var ErrBadName = errors.New("cannot be the name of a stack")

var stackNameRE = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_-]{0,127}$`)

func (s Stack) newReconciler(ctx context.Context, name string, conn grpc.ClientConnInterface) (*reconciler, error) {
	api := volleyv1.NewAwsServiceClient(conn)
	records, err := loadRecords(ctx, api)
	if err != nil {
		return nil, err
	}
	r := &reconciler{
		records: api, name: name, adopt: s.Adopt, revealSecrets: s.RevealSecrets, startError: s.StartError,
		record: cmp.Or(records[name], &record{}), others: records, report: &Report{Stack: name, Existed: records[name] != nil},
	}
	if records[name] != nil {
		if s.Name == "" && r.record.Source != s.Source {
			return nil, fmt.Errorf("the stack %s was made from %s: pass --stack %[1]s if this is the same template, or --stack with another name", name, r.record.Source)
		}
		r.saved = r.encodeRecord()
	}
	delete(r.others, name)
	r.record.Source = cmp.Or(s.Source, r.record.Source)
	scope := s.Scope
	if was := r.record.Region; was != "" && was != scope.Region {
		if !s.RegionGiven && !s.ResetValues {
			scope.Region = was
		}
		r.report.Values = []ValueNote{{Kind: "flag", Name: "--region", Was: &was, Is: &scope.Region}}
	}
	r.guesses = map[string]*volleyv1.Finding{}
	if scope.Account == awsid.MadeUpAccount {
		r.guesses["AWS::AccountId"] = finding.AWSValueGuessed.NewWithRemedy("AWS::AccountId", "AWS::AccountId is the made-up "+scope.Account,
			"name your account with `volley aws set --account`, and apply again")
	}
	if s.RegionGuessed && (r.record.Region == "" || s.ResetValues) {
		r.guesses["AWS::Region"] = finding.AWSValueGuessed.NewWithRemedy("AWS::Region", "AWS::Region is taken to be "+scope.Region,
			"pass --region if yours is another")
	}
	r.record.Region = scope.Region
	r.jobs = &jobGuard{next: s.NewInvoker(conn, scope), queues: volleyv1.NewQueueServiceClient(conn), ended: map[string]uint64{}}
	r.api = batchAPI{scope, r.jobs.invokeGuarded, volleyv1.NewScheduleServiceClient(conn), volleyv1.NewNotifyServiceClient(conn)}
	return r, nil
}

// nameOfFile returns "batch" for /a/batch.template.json.
func nameOfFile(path string) string {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	return strings.ReplaceAll(name, " ", "-")
}

func applyTemplate(ctx context.Context, r *reconciler, t *cloudformation.Template, values Values) error {
	imports := map[string]string{}
	for _, other := range r.others {
		maps.Copy(imports, other.Exports)
	}
	maps.Copy(imports, values.Imports)
	e, err := cloudformation.NewEvaluator(t, cloudformation.Inputs{
		Parameters: values.Parameters, Imports: imports, Attributes: values.Attributes,
		StackName: r.name, Partition: r.api.Partition(), Region: r.api.Region, Account: r.api.Account,
		OnPseudoParameter: func(name string, line int) { r.noteGuess(t.File, line, name) },
	})
	if err != nil {
		return err
	}
	if err := cloudformation.CheckRules(e); err != nil {
		return err
	}
	order, err := dependencyOrder(t, e)
	if err != nil {
		return err
	}
	left, err := leftOut(t, e)
	if err != nil {
		return err
	}
	var applied []*wanted
	var missing []missingValue
	for _, resource := range order {
		w, err := evaluateResource(t, e, r.name, r.revealSecrets, resource)
		if err != nil {
			return err
		}
		arn := r.api.ARN(w.kind.kind, w.name)
		// After a missing value the rest is only searched for others.
		if missing = append(missing, w.missing...); len(missing) == 0 {
			if i := slices.IndexFunc(applied, func(o *wanted) bool { return o.kind == w.kind && o.name == w.name }); i >= 0 {
				return t.Errorf(w.Line, "%s and %s are both the %s %s", applied[i].ID, w.ID, w.kind.noun(), w.name)
			}
			r.addImports(e.Imported(), values.Imports)
			if arn, err = r.applyResource(ctx, w); err != nil {
				return fmt.Errorf("%s:%d: %s: %w", t.File, w.Line, w.ID, err)
			}
			applied = append(applied, w)
			r.noteWarnings(t.File, w)
			if err := r.noteEffects(ctx, t.File, w); err != nil {
				return err
			}
		}
		e.SetAttribute(w.ID, arn)
		e.SetAttribute(w.ID+"."+w.kind.arnAttribute, arn)
		e.SetAttribute(w.ID+"."+w.kind.nameProperty, w.name)
	}
	if len(missing) > 0 {
		return missingError(t, missing)
	}
	rules := &ruleApplier{stack: r, template: t, evaluator: e}
	left, err = rules.applyRules(ctx, left)
	r.addImports(e.Imported(), values.Imports)
	if err != nil {
		return err
	}
	if err := noteOutputs(r, t, e); err != nil {
		return err
	}
	r.report.LeftOut = left
	if err = r.deleteUnwanted(ctx, append(applied, rules.applied...)); err == nil {
		// Now nothing uses the imports of an earlier apply.
		r.record.Imports = nil
	}
	r.addImports(e.Imported(), values.Imports)
	return err
}

// noteOutputs puts the outputs into the report and the record, and the exports into the record.
func noteOutputs(r *reconciler, t *cloudformation.Template, e *cloudformation.Evaluator) error {
	outputs, err := e.Outputs()
	if err != nil {
		return err
	}
	exports := map[string]string{}
	r.record.Outputs = map[string]string{}
	for _, o := range outputs {
		known := o.Value.Kind == cloudformation.Scalar
		shown := o.Value.ShownText()
		r.report.Outputs = append(r.report.Outputs, Output{Name: o.Name, Value: shown, Unknown: !known})
		if known {
			r.record.Outputs[o.Name] = shown
		}
		if !known || o.Export.Kind != cloudformation.Scalar {
			continue
		}
		if (o.Value.Secret || o.Export.Secret) && !r.revealSecrets {
			r.addWarning(placeAt(t.File, o.Export.Line,
				finding.AWSResourceLeftOut.NewWithRemedy(o.Name, fmt.Sprintf("the output %.200s is not exported, because it has a secret", o.Name), revealAdvice)))
			continue
		}
		for name, other := range r.others {
			if _, taken := other.Exports[o.Export.Text]; taken {
				return t.Errorf(o.Export.Line, "the stack %s exports %.200q already", name, o.Export.Text)
			}
		}
		exports[o.Export.Text] = o.Value.Text
	}
	return r.setExports(exports)
}

const revealAdvice = "pass --reveal-secrets if every user of the cluster may read it"

// maxMissingShown keeps the error readable.
const maxMissingShown = 30

// missingError has one line for each input, with the flag that gives it.
func missingError(t *cloudformation.Template, missing []missingValue) error {
	var lines []error
	seen := map[string]bool{}
	for _, m := range missing {
		var advice string
		switch m.Source {
		case cloudformation.FromParameter:
			advice = "needs a parameter that has no value: pass --parameter " + m.Name + "=VALUE"
		case cloudformation.FromImport:
			advice = "needs a value from outside of the template: pass --import " + m.Name + "=VALUE"
		case cloudformation.FromAttribute:
			advice = "needs a resource that is left out: pass --resource " + m.Name + "=VALUE"
			if strings.HasSuffix(m.path, ".Target.Arn") {
				advice = "needs a resource that Volley does not create: pass --resource " + m.Name + "=ARN of one that exists"
			}
		case cloudformation.FromAWS:
			advice = "needs " + m.Name + ", which has no value here: write the value into the template"
		}
		key := advice
		if m.secret {
			key, advice = m.path, "would store a secret in clear: give it to jobs with Secrets and `volley aws set --value-from`, or "+revealAdvice
		}
		if !seen[key] && len(lines) < maxMissingShown {
			seen[key], lines = true, append(lines, t.Errorf(m.Line, "%.300s %.500s", m.path, advice))
		}
	}
	return errors.Join(lines...)
}
