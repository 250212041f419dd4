// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/job/silence"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const maxRules = 32

var retryFields = []field[*volleyv1.Retry]{
	{
		key: "attempts", typ: "integer", def: "1", doc: "Largest number of attempts, the first included: 1 to 100.", example: "attempts: 3",
		read: func(d *decoder, n *node, path string, r *volleyv1.Retry) {
			v, _ := d.integer(n, path, 1, 100)
			r.Attempts = int32(v)
		},
	},
	{
		key: "timeouts", typ: "true | false", def: "false", example: "timeouts: true",
		doc:  "A task that exceeds its `timeout` runs again too. `--timeout` with `--retries` sets it.",
		read: func(d *decoder, n *node, path string, r *volleyv1.Retry) { r.Timeouts = d.boolean(n, path) },
	},
	{
		key: "rules", typ: "list of mappings",
		doc:     "Checked in order when an attempt fails; the first rule whose conditions all match decides. If none matches, the task runs again.",
		example: "rules: [{onExitCode: 137, action: RETRY}]",
		read: func(d *decoder, n *node, path string, r *volleyv1.Retry) {
			items, ok := d.list(n, path, "mappings")
			if !ok {
				return
			}
			if len(items) > maxRules {
				d.errorf(n, path, "", "%s has %d rules; the maximum is %d", path, len(items), maxRules)
				return
			}
			for i, it := range items {
				rule, at := &volleyv1.RetryRule{}, indexPath(path, i)
				if !readFields(d, it, at, ruleFields, rule) {
					continue
				}
				requireKeys(d, it, at, ruleFields, "action")
				if it.entry("onExitCode") == nil && it.entry("onReason") == nil && it.entry("onStatusReason") == nil && d.unknownKeys == 0 {
					d.errorf(it, at, "add onExitCode, onReason or onStatusReason; `onReason: \"*\"` matches everything", "%s has no condition", at)
				}
				r.Rules = append(r.Rules, rule)
			}
		},
	},
}

var ruleFields = []field[*volleyv1.RetryRule]{
	{
		key: "onExitCode", typ: "pattern", doc: "Exit code: digits with an optional final `*`.", example: "onExitCode: 137",
		read: func(d *decoder, n *node, path string, r *volleyv1.RetryRule) {
			r.OnExitCode = d.pattern(n, path)
			if r.OnExitCode != "" && !exitCodeRE.MatchString(r.OnExitCode) {
				d.errorf(n, path, "", "%s must be digits with an optional final '*', not %s", path, n.describe())
			}
		},
	},
	{
		key: "onReason", typ: "pattern", doc: "Reason of the attempt, as `volley results` shows it or as AWS Batch words it, such as `OutOfMemoryError*`. `*` also matches no reason.", example: `onReason: "*"`,
		read: func(d *decoder, n *node, path string, r *volleyv1.RetryRule) { r.OnReason = d.pattern(n, path) },
	},
	{
		key: "onStatusReason", typ: "pattern", doc: "Status reason of the attempt, such as `node one went away`, or `Host EC2*` as AWS Batch words it.", example: `onStatusReason: "Host EC2*"`,
		read: func(d *decoder, n *node, path string, r *volleyv1.RetryRule) { r.OnStatusReason = d.pattern(n, path) },
	},
	{
		key: "action", typ: "RETRY | EXIT", def: "required", doc: "RETRY runs the task again, EXIT lets it fail.", example: "action: EXIT",
		read: func(d *decoder, n *node, path string, r *volleyv1.RetryRule) {
			r.Action, _ = oneOf(d, n, path, true, []string{"RETRY", "EXIT"},
				[]volleyv1.RetryAction{volleyv1.RetryAction_RETRY_ACTION_RETRY, volleyv1.RetryAction_RETRY_ACTION_EXIT})
		},
	},
}

var exitCodeRE = lazyregexp.New(`^[0-9]{1,10}\*?$|^\*$`)

var dependencyFields = []field[*volleyv1.Dependency]{
	{
		key: "job", typ: "id, id:index or name", def: "required, but for SEQUENTIAL", doc: "The job, or one task of it; a name means your newest job of that name, or else a colleague's that you may read.", example: "job: prepare",
		read: func(d *decoder, n *node, path string, dep *volleyv1.Dependency) {
			s, ok := d.text(n, path)
			if ok && !jobRefRE.MatchString(s) {
				hint := "write the id, `id:index` or name of a job"
				if id, _, rank := strings.Cut(s, "#"); rank {
					hint = fmt.Sprintf("a multi-node job ends as a whole: write %q", clip(id, 60))
				}
				d.errorf(n, path, hint, "%s: %q is not a valid job reference", path, clip(s, 60))
			}
			dep.JobId = s
		},
	},
	{
		key: "type", typ: "WHOLE | ENDED | FAILED | STARTED | N_TO_N | SEQUENTIAL", def: "WHOLE",
		doc:     "WHOLE waits until the job has succeeded, ENDED until it has ended in any way. FAILED waits until it has failed or was cancelled, and this job fails if it succeeds. STARTED waits until all its tasks have started or ended. N_TO_N: task i waits for task i of a job of the same size. SEQUENTIAL: task i waits for task i-1 of this job.",
		example: "type: N_TO_N",
		read: func(d *decoder, n *node, path string, dep *volleyv1.Dependency) {
			dep.Type, _ = oneOf(d, n, path, true, []string{"WHOLE", "ENDED", "FAILED", "STARTED", "N_TO_N", "SEQUENTIAL"}, []volleyv1.DependencyType{
				volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE, volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED,
				volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED, volleyv1.DependencyType_DEPENDENCY_TYPE_STARTED,
				volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N, volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL,
			})
		},
	},
}

var jobRefRE = lazyregexp.New(`^[\pL\pN][` + text.NameLetters + `_.-]{0,127}(:[0-9]{1,19})?$`)

func readDependencies(d *decoder, n *node, path string, s jobSpec) {
	items := n.items
	if n.kind != kindList {
		items = []*node{n}
	}
	for i, it := range items {
		dep, at := &volleyv1.Dependency{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE}, indexPath(path, i)
		if it.isScalar() && it.kind != kindNull {
			name := it
			it = &node{kind: kindMap, src: it.src, line: it.line, col: it.col}
			it.set("job", name)
		}
		if !readFields(d, it, at, dependencyFields, dep) {
			continue
		}
		job, typ := it.get("job"), it.get("type")
		switch dep.Type {
		case volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL:
			if job != nil {
				d.errorf(job, at+".job", "remove it", "SEQUENTIAL orders the tasks of this job, so it takes no `job`")
			}
		case volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
			requireKeys(d, it, at, dependencyFields, "job")
			if strings.Contains(dep.JobId, ":") {
				d.errorf(job, at+".job", "name the job without `:index`", "N_TO_N needs a whole array job, not one task")
			}
		default:
			if typ == nil || typ.isScalar() && waitsForOneEnd(typ) {
				requireKeys(d, it, at, dependencyFields, "job")
			}
		}
		s.DependsOn = append(s.DependsOn, dep)
	}
}

// waitsForOneEnd reports whether the `type` of a dependency holds back all tasks of a job alike.
func waitsForOneEnd(typ *node) bool {
	return strings.EqualFold(typ.text, "WHOLE") || strings.EqualFold(typ.text, "ENDED")
}

func readSilenceTimeout(d *decoder, n *node, path string, s jobSpec) {
	s.SilenceTimeoutMs, _ = d.duration(n, path)
	if s.GetSilenceTimeoutMs() > 0 && s.GetSilenceTimeoutMs() < silence.MinTimeout.Milliseconds() {
		d.errorf(n, path, "", "%s must be at least %v, not %s", path, silence.MinTimeout, n.describe())
	}
}
