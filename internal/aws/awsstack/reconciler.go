// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/aws/cloudformation"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// reconciler changes the resources of one stack, and keeps its record in step.
type reconciler struct {
	api     batchAPI
	records volleyv1.AwsServiceClient
	name    string
	// adopt and revealSecrets are as in [Stack].
	adopt, revealSecrets bool
	jobs                 *jobGuard
	record               *record
	// saved is the JSON that the coordinator has; empty: none.
	saved      string
	others     map[string]*record
	report     *Report
	startError func(request []byte) string
	// guesses has the warning for each pseudo parameter whose value nobody has given, until it is used.
	guesses map[string]*volleyv1.Finding
}

func (r *reconciler) encodeRecord() string {
	data, _ := json.Marshal(r.record) // It has only texts and numbers.
	return string(data)
}

// saveRecord stores the record if it has changed. A stack that has nothing has no record.
func (r *reconciler) saveRecord(ctx context.Context) (err error) {
	var text string
	if len(r.record.Resources) > 0 || len(r.record.Exports) > 0 {
		text = r.encodeRecord()
	}
	switch text {
	case r.saved:
		return nil
	case "":
		_, err = r.records.DeleteAwsRecord(ctx, &volleyv1.DeleteAwsRecordRequest{Kind: stackKind, Name: r.name})
	default:
		_, err = r.records.PutAwsRecord(ctx, &volleyv1.PutAwsRecordRequest{Record: &volleyv1.AwsRecord{Kind: stackKind, Name: r.name, Json: text}})
	}
	if err != nil {
		return fmt.Errorf("store the stack %s: %w", r.name, err)
	}
	r.saved = text
	return nil
}

// addImports records the exports among names, before a resource uses them. overruled has the values given by hand.
func (r *reconciler) addImports(names []string, overruled map[string]string) {
	for _, name := range names {
		if _, byHand := overruled[name]; !byHand && !slices.Contains(r.record.Imports, name) {
			r.record.Imports = append(r.record.Imports, name)
		}
	}
	slices.Sort(r.record.Imports)
}

// setExports refuses to remove or change an export that another stack imports, as CloudFormation does.
func (r *reconciler) setExports(exports map[string]string) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(r.record.Exports)) {
		value, stays := exports[name]
		if stays && value == r.record.Exports[name] {
			continue
		}
		change := "be deleted"
		if stays {
			change = fmt.Sprintf("change from %.300q to %.300q", r.record.Exports[name], value)
		}
		for _, other := range slices.Sorted(maps.Keys(r.others)) {
			if slices.Contains(r.others[other].Imports, name) {
				errs = append(errs, fmt.Errorf("the export %.200s cannot %s, because the stack %s imports it: "+
					"first delete that stack, or apply it without the import or with --import %.200[1]s=VALUE", name, change, other))
			}
		}
	}
	if len(errs) == 0 {
		r.record.Exports = exports
	}
	return errors.Join(errs...)
}

// placeAt puts a place in a template before the text of a new finding, as errors have it.
func placeAt(file string, line int, f *volleyv1.Finding) *volleyv1.Finding {
	f.Text = (&cloudformation.Error{File: file, Line: line, Message: f.GetText()}).Error()
	return f
}

// addWarning reports each once, since the targets of a rule share its properties.
func (r *reconciler) addWarning(f *volleyv1.Finding) {
	if !slices.ContainsFunc(r.report.Warnings, func(other *volleyv1.Finding) bool { return finding.KeyOf(other) == finding.KeyOf(f) }) {
		r.report.Warnings = append(r.report.Warnings, f)
	}
}

// noteWarnings adds those of w to the report.
func (r *reconciler) noteWarnings(file string, w *wanted) {
	for _, warning := range w.warnings {
		r.addWarning(warning)
	}
	if w.kind.kind != awsid.JobDefinition {
		return
	}
	request, _ := json.Marshal(w.request) // It has been encoded for its hash.
	if reason := r.startError(request); reason != "" {
		r.addWarning(placeAt(file, w.Line, finding.AWSJobCannotStart.New(w.ID, fmt.Sprintf("every job of %s will fail to start: %s", w.ID, reason))))
	}
}

func (r *reconciler) noteGuess(file string, line int, parameter string) {
	if warning := r.guesses[parameter]; warning != nil {
		r.addWarning(placeAt(file, line, warning))
		delete(r.guesses, parameter)
	}
}

// noteEffects warns of what an applied resource ignores, and of the instances that it launches.
func (r *reconciler) noteEffects(ctx context.Context, file string, w *wanted) error {
	if w.kind.kind != awsid.JobDefinition && w.kind.kind != awsid.ComputeEnvironment {
		return nil
	}
	var warnings []*volleyv1.Finding
	err := r.api.callAndDecode(ctx, "Check"+w.kind.shape, w.request, &warnings)
	for _, warning := range warnings {
		warning.Text = w.ID + ": " + warning.GetText()
		r.addWarning(placeAt(file, w.Line, warning))
	}
	return err
}

// applyResource creates or updates a resource, and returns its ARN.
func (r *reconciler) applyResource(ctx context.Context, w *wanted) (arn string, err error) {
	for name, other := range r.others {
		if other.findResource(w.Type, w.name) != nil {
			return "", fmt.Errorf("the %s %s belongs to the stack %s: give it another name, or pass --stack %[3]s", w.kind.noun(), w.name, name)
		}
	}
	change := Change{ID: w.ID, Noun: w.kind.noun(), Name: w.name, Dropped: w.dropped, Effect: w.effect}
	if w.kind.kind == awsid.JobDefinition {
		err = r.putDefinition(ctx, w, &change)
	} else {
		err = r.putResource(ctx, w, &change)
	}
	if err != nil {
		return "", err
	}
	o := r.ownedEntryOf(w)
	o.ID, o.Hash, o.Retain, o.TagKeys = w.ID, w.hash, w.retain, slices.Sorted(maps.Keys(w.tags))
	r.report.Changes = append(r.report.Changes, change)
	return r.api.ARN(w.kind.kind, change.Name), nil
}

// ownedEntryOf returns the entry of w in the record, which it adds if there is none.
func (r *reconciler) ownedEntryOf(w *wanted) *ownedResource {
	o := r.record.findResource(w.Type, w.name)
	if o == nil {
		o = &ownedResource{ID: w.ID, Type: w.Type, Name: w.name, Retain: w.retain}
		r.record.Resources = append(r.record.Resources, o)
	}
	return o
}

// beginChange records that o is about to become w.
func (r *reconciler) beginChange(ctx context.Context, o *ownedResource, w *wanted, onlyTags bool) error {
	if !onlyTags {
		o.Hash = ""
	}
	o.TagKeys = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(o.TagKeys, maps.Keys(w.tags)))))
	return r.saveRecord(ctx)
}

// actionFor says what becomes of w if it differs from what there is.
func (r *reconciler) actionFor(w *wanted, exists bool) (Action, error) {
	switch {
	case !exists:
		return Created, nil
	case r.record.findResource(w.Type, w.name) != nil:
		return Updated, nil
	case r.adopt:
		return Adopted, nil
	}
	return "", fmt.Errorf("the %s %s exists and does not belong to the stack %s: give it another name, or pass --adopt to take it over", w.kind.noun(), w.name, r.name)
}

// putResource fills in the action and the properties of change.
func (r *reconciler) putResource(ctx context.Context, w *wanted, change *Change) error {
	live, err := w.kind.describe(ctx, r.api, w.name)
	if err != nil {
		return err
	}
	if change.Action, err = r.actionFor(w, live != nil); err != nil {
		return err
	}
	if change.Action == Created {
		return r.createResource(ctx, w)
	}
	if w.kind.checkUpdate != nil {
		if err := w.kind.checkUpdate(live, w.request); err != nil {
			return err
		}
	}
	o := r.ownedEntryOf(w)
	liveTags, _ := live["tags"].(object)
	add, remove := w.tagChanges(liveTags, o.TagKeys)
	found := findDifferences(live, w.request)
	same := o.Hash == w.hash && !hasDrifted(found)
	if same && len(add)+len(remove) == 0 {
		change.Action = Unchanged
		return nil
	}
	if err := r.beginChange(ctx, o, w, same); err != nil {
		return err
	}
	if same {
		found = nil
	} else if err := w.kind.update(ctx, r.api, w.name, live, w.request); err != nil {
		return err
	}
	change.Properties = describeDifferences(found, len(add)+len(remove) > 0)
	return r.api.changeTags(ctx, r.api.ARN(w.kind.kind, w.name), add, remove)
}

func (r *reconciler) createResource(ctx context.Context, w *wanted) error {
	o := r.ownedEntryOf(w)
	if err := r.beginChange(ctx, o, w, false); err != nil {
		return err
	}
	err := w.kind.create(ctx, r.api, w.name, w.request)
	if err != nil {
		// The stack keeps its claim to the name only if it may have created the resource.
		live, unsure := w.kind.describe(ctx, r.api, w.name)
		if unsure == nil && live == nil || strings.Contains(err.Error(), "already exists") {
			r.record.forgetResource(o)
		}
	}
	return err
}

// activeRevisions returns the active revisions of a job definition in ascending order, and the number of the
// newest of all. o may be nil; otherwise its list of revisions is brought up to date.
func (r *reconciler) activeRevisions(ctx context.Context, name string, o *ownedResource) (active []revision, newest int64, err error) {
	all, err := r.api.listRevisions(ctx, name)
	if err != nil {
		return nil, 0, err
	}
	slices.SortFunc(all, func(a, b revision) int { return cmp.Compare(a.Revision, b.Revision) })
	var owned []int64
	for _, rev := range all {
		if newest = rev.Revision; rev.Status != "ACTIVE" {
			continue
		}
		active = append(active, rev)
		if o != nil && o.RegistersAfter != nil && rev.Revision > *o.RegistersAfter {
			owned, o.RegistersAfter = append(owned, rev.Revision), nil
		} else if o != nil && slices.Contains(o.Revisions, rev.Revision) {
			owned = append(owned, rev.Revision)
		}
	}
	if o != nil {
		// The hash is that of the last revision.
		if len(owned) == 0 || len(o.Revisions) == 0 || owned[len(owned)-1] != o.Revisions[len(o.Revisions)-1] {
			o.Hash = ""
		}
		o.Revisions, o.RegistersAfter = owned, nil
	}
	return active, newest, nil
}

// putDefinition is putResource for a job definition, and adds the revision to the name in change. The new revision is
// registered before the old one is deregistered, so that a submit by name always finds one.
func (r *reconciler) putDefinition(ctx context.Context, w *wanted, change *Change) error {
	active, newest, err := r.activeRevisions(ctx, w.name, r.record.findResource(w.Type, w.name))
	if err != nil {
		return err
	}
	if change.Action, err = r.actionFor(w, len(active) > 0); err != nil {
		return err
	}
	o := r.ownedEntryOf(w)
	if o.Hash == w.hash {
		if change.Action, err = r.tagRevision(ctx, o, w, active); change.Action == Updated {
			change.Properties = describeDifferences(nil, true)
		}
	} else if change.Properties, err = r.compareRevision(ctx, o, w); err == nil {
		err = r.registerRevision(ctx, o, w, newest)
	}
	if err != nil {
		return err
	}
	for len(o.Revisions) > 1 {
		if !w.keepRevisions {
			if err := r.api.callOperation(ctx, "DeregisterJobDefinition", object{"jobDefinition": r.api.revisionARN(w.name, o.Revisions[0])}); err != nil {
				return err
			}
		}
		o.Revisions = o.Revisions[1:]
	}
	change.Name = fmt.Sprintf("%s:%d", w.name, o.Revisions[0])
	return nil
}

// compareRevision says how w differs from the stack's last revision, if it has one.
func (r *reconciler) compareRevision(ctx context.Context, o *ownedResource, w *wanted) ([]string, error) {
	if len(o.Revisions) == 0 {
		return nil, nil
	}
	live, err := r.api.describeRevision(ctx, w.name, o.Revisions[len(o.Revisions)-1])
	liveTags, _ := live["tags"].(object)
	add, remove := w.tagChanges(liveTags, o.TagKeys)
	return describeDifferences(findDifferences(live, w.request), len(add)+len(remove) > 0), err
}

func (r *reconciler) tagRevision(ctx context.Context, o *ownedResource, w *wanted, active []revision) (Action, error) {
	current := active[slices.IndexFunc(active, func(rev revision) bool { return rev.Revision == o.Revisions[len(o.Revisions)-1] })]
	add, remove := w.tagChanges(current.Tags, o.TagKeys)
	if len(add)+len(remove) == 0 {
		return Unchanged, nil
	}
	if err := r.beginChange(ctx, o, w, true); err != nil {
		return "", err
	}
	return Updated, r.api.changeTags(ctx, r.api.revisionARN(w.name, current.Revision), add, remove)
}

func (r *reconciler) registerRevision(ctx context.Context, o *ownedResource, w *wanted, newest int64) error {
	// The hash stays that of the old revision, which a refusal leaves as it is.
	o.RegistersAfter = &newest
	if err := r.saveRecord(ctx); err != nil {
		return err
	}
	var registered revision
	if err := r.api.callAndDecode(ctx, "RegisterJobDefinition", w.request, &registered); err != nil {
		if _, _, unsure := r.activeRevisions(ctx, w.name, o); unsure == nil && len(o.Revisions) == 0 {
			r.record.forgetResource(o)
		}
		return err
	}
	o.Revisions, o.RegistersAfter, o.Hash = append(o.Revisions, registered.Revision), nil, w.hash
	return nil
}

// deleteUnwanted removes what the stack owns beside kept, users before what they use. It goes on after an error.
func (r *reconciler) deleteUnwanted(ctx context.Context, kept []*wanted) error {
	others := slices.DeleteFunc(slices.Clone(r.record.Resources), func(o *ownedResource) bool {
		return slices.ContainsFunc(kept, func(w *wanted) bool { return w.Type == o.Type && w.name == o.Name })
	})
	slices.SortStableFunc(others, func(a, b *ownedResource) int { return cmp.Compare(ownedRank(b.Type), ownedRank(a.Type)) })
	var errs []error
	for _, o := range others {
		kind := ownedTypes()[ownedRank(o.Type)]
		retain := o.Retain
		if i := slices.IndexFunc(kept, func(w *wanted) bool { return w.ID == o.ID }); i >= 0 {
			retain = kept[i].retainReplaced
		}
		change := Change{Action: Deleted, ID: o.ID, Noun: kind.noun(), Name: o.Name}
		if retain || o.Name == kind.builtIn {
			change.Action = Retained
		} else if err := r.deleteResource(ctx, kind, o); err != nil {
			if errs = append(errs, fmt.Errorf("%s: delete the %s %s: %w", o.ID, kind.noun(), o.Name, err)); ctx.Err() != nil {
				break
			}
			continue
		}
		if kind.kind == awsid.JobQueue {
			change.Jobs = r.jobs.ended[o.Name]
		}
		r.record.forgetResource(o)
		r.report.Changes = append(r.report.Changes, change)
	}
	return errors.Join(errs...)
}

func (r *reconciler) deleteResource(ctx context.Context, kind *resourceType, o *ownedResource) error {
	if kind.kind == awsid.JobDefinition {
		_, _, err := r.activeRevisions(ctx, o.Name, o)
		for i := 0; err == nil && i < len(o.Revisions); i++ {
			err = r.api.callOperation(ctx, "DeregisterJobDefinition", object{"jobDefinition": r.api.revisionARN(o.Name, o.Revisions[i])})
		}
		return err
	}
	live, err := kind.describe(ctx, r.api, o.Name)
	if err != nil || live == nil {
		return err
	}
	// It may stay behind disabled.
	o.Hash = ""
	if err := r.saveRecord(ctx); err != nil {
		return err
	}
	return kind.remove(ctx, r.api, o.Name, live)
}
