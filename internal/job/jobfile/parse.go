// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// document is a parsed file, with the position of every value.
type document struct {
	root   *node
	report *report
	// size is the number of tasks; 0 if it depends on a table or data set.
	size   uint64
	submit SubmitSettings
}

// parse checks the text of a job file without reading other files. name is used
// in diagnostics. The error is an *Error.
func parse(name string, src []byte, o Options) (*File, error) {
	text, ds := normalise(name, src)
	var root *node
	var lookalike *Diagnostic
	if ds == nil {
		lines := newSource(name, text)
		if err := refuseLongFlow(lines, text); err != nil {
			return nil, err
		}
		root, ds = parseYAML(lines, text)
		lookalike = cmp.Or(findInvisible(lines), findTypography(root))
		if lookalike == nil && len(ds) > 0 {
			lookalike = findLookalike(lines, ds[0])
		}
	}
	if other := diagnoseOtherFile(name, src, root); other != nil {
		return nil, &Error{[]Diagnostic{*other}}
	}
	isFlow := root.get("steps") != nil
	isWandb := isWandbFile(root)
	if ds == nil && !isFlow && !isWandb {
		ds = o.applyOverrides(root)
	}
	var file *File
	var err error
	switch {
	case ds != nil:
		err = &Error{sortDiagnostics(ds)}
	case isFlow:
		file, err = decodeFlow(name, root, o)
	case isWandb:
		file, err = decodeWandbFile(name, root, o)
	default:
		file, err = decodeFile(name, root)
	}
	if lookalike == nil {
		return file, err
	}
	if others, failed := errors.AsType[*Error](err); failed { // it comes first, as their likely cause
		return nil, &Error{append([]Diagnostic{*lookalike}, others.Diagnostics...)}
	}
	file.doc.report.warn(lookalike.location(), finding.LookalikeCharacter.NewWithRemedy("", lookalike.Message, lookalike.Hint))
	file.Warnings = sortWarnings(file.doc.report.warnings)
	return file, nil
}

// decodeFile makes the spec of a parsed file, and runs all checks that need no
// other file.
func decodeFile(name string, root *node) (*File, error) {
	if root.entry("schedule") != nil {
		return decodeStored(name, root, &lateNames{isScheduled: true})
	}
	return decodeStored(name, root, nil)
}

// decodeStored is decodeFile for a job that may use these late names.
func decodeStored(name string, root *node, late *lateNames) (*File, error) {
	d := &decoder{report: report{late: late}}
	spec := &volleyv1.JobSpec{SpareLoaders: true}
	keys := fieldKeys(jobFields)
	if isStep := late != nil && late.steps != nil; isStep {
		keys = slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(keysNotInSteps, key) })
	}
	if root.kind == kindMap && len(root.entries) == 0 {
		d.errorf(root, "", "the smallest job file is `command: [/bin/true]`", "the job file is empty")
		return nil, d.error()
	}
	addDefaults(root, keys)
	if readFields(d, root, "", jobFields, spec) {
		c := specChecker{report: &d.report, root: root, spec: spec, hasUnknownKeys: d.unknownKeys > 0}
		c.check()
		if m := spec.GetSpace().GetMap(); m.GetServe() {
			m.HasManyTasks = spec.GetResources().GetAutoCpu()
		}
		addRecordsDependency(&d.report, spec, root)
		addPointsDependency(&d.report, spec, root)
		readJobInputs(d, spec, root)
	}
	if d.failed() {
		return nil, d.error()
	}
	doc := &document{root: root, report: &d.report, size: checkSpace(&d.report, spec, root), submit: decodeSubmit(d, root.get("submit"))}
	if d.failed() {
		return nil, d.error()
	}
	return &File{Name: name, Spec: spec, Warnings: sortWarnings(d.warnings), doc: doc}, nil
}

// checkSpace checks the job's index space and its placeholders. It returns the
// number of tasks, or 0 if that depends on a table or data set.
func checkSpace(r *report, spec *volleyv1.JobSpec, root *node) (size uint64) {
	switch k := spec.GetSpace().GetKind().(type) {
	case nil:
		size = 1
		if m := spec.GetMultiNode(); m != nil {
			size = sharding.Ranks(m)
		}
		newTemplateChecker(r, spec, scope{}).checkAll(root)
	case *volleyv1.Space_Array:
		size = k.Array
		newTemplateChecker(r, spec, scope{}).checkAll(root)
	case *volleyv1.Space_Sweep:
		if !readsPointsAtLoad(root) {
			return checkSweep(r, spec, root, k.Sweep)
		}
		checkTemplateSyntax(r, spec, root)
	case *volleyv1.Space_Map:
		checkTemplateSyntax(r, spec, root)
	}
	return size
}

// checkTemplateSyntax checks only the syntax of placeholders, for jobs whose
// parameter names come from a table or data set.
func checkTemplateSyntax(r *report, spec *volleyv1.JobSpec, root *node) {
	seen := len(r.warnings)
	newTemplateChecker(r, spec, scope{isMap: true, open: true}).checkMapping(root, "")
	r.warnings = r.warnings[:seen]
}

// tooManyCells bounds the size of a sparse table, whose rows have few columns
// in common.
func tooManyCells(rows, columns int) (string, bool) {
	const most = 16 << 20
	if rows*columns <= most {
		return "", false
	}
	return fmt.Sprintf("%d rows of %d columns are more than %d cells", rows, columns, most), true
}
