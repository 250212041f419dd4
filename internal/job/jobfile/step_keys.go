// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type flowStep = *volleyv1.FlowStep

// stepFields are the keys that a step has beside those of a job.
var stepFields = []field[flowStep]{
	{
		key: "after", typ: "condition | list of them", def: "the steps that inputs, map and dependsOn name", example: "after: load or load.exit == 3",
		doc:  "The step starts when this is certainly true, and is skipped when it no longer can be. A list means all.",
		read: readAfter,
	},
	{
		key: "notBefore", typ: "time | duration", doc: "A time of the flow's day, up to 47:59, or how long to wait once the step could start.", example: `notBefore: "22:00"`,
		read: func(d *decoder, n *node, path string, s flowStep) {
			if _, err := calendar.ParseClock(n.text); err == nil || strings.Contains(n.text, ":") {
				s.NotBefore = readClock(d, n, path)
			} else {
				s.DelayMs, _ = d.duration(n, path)
			}
		},
	},
	{
		key: "days", typ: "days | list of them", def: "every day", doc: "As in a schedule. On other days the step is skipped.", example: "days: last workday",
		read: func(d *decoder, n *node, path string, s flowStep) { s.Days = readScheduleTexts(d, n, path) },
	},
	{
		key: "closed", typ: "skip | before | after | run", def: "run", example: "closed: before",
		doc:  "What becomes of those of the step's `days` that are closed. before and after move the step to the nearest workday.",
		read: func(d *decoder, n *node, path string, s flowStep) { s.Closed, _ = d.text(n, path) },
	},
	{
		key: "late", typ: "mapping", doc: "When STEP.late becomes true and `notify` tells of it. Nothing is stopped.", example: `late: {end: "28:00"}`,
		read: func(d *decoder, n *node, path string, s flowStep) { readFields(d, n, path, lateFields, s) },
	},
	{
		key: "mayFail", typ: "true | false", def: "false", doc: "Its failure does not fail the flow if a step that names it succeeds.", example: "mayFail: true",
		read: func(d *decoder, n *node, path string, s flowStep) { s.MayFail = d.boolean(n, path) },
	},
}

var lateFields = []field[flowStep]{
	{
		key: "start", typ: "time", doc: "It has not started by this time of the flow's day.", example: `start: "03:00"`,
		read: func(d *decoder, n *node, path string, s flowStep) { s.LateStart = readClock(d, n, path) },
	},
	{
		key: "end", typ: "time", doc: "It has not ended by then.", example: `end: "28:00"`,
		read: func(d *decoder, n *node, path string, s flowStep) { s.LateEnd = readClock(d, n, path) },
	},
	{
		key: "lasts", typ: "duration", doc: "It takes longer.", example: "lasts: 2h",
		read: func(d *decoder, n *node, path string, s flowStep) { s.LateLastsMs, _ = d.duration(n, path) },
	},
}

var stepRetryFields = []field[flowStep]{
	{
		key: "every", typ: "duration", doc: "Pause after which a failed step runs again. It holds no slot meanwhile.", example: "every: 1m",
		read: func(d *decoder, n *node, path string, s flowStep) { s.RetryEveryMs, _ = d.duration(n, path) },
	},
	{
		key: "for", typ: "duration", doc: "How long it is tried, from its first start.", example: "for: 4h",
		read: func(d *decoder, n *node, path string, s flowStep) { s.RetryForMs, _ = d.duration(n, path) },
	},
}

func readAfter(d *decoder, n *node, path string, s flowStep) {
	var conditions []string
	for _, item := range itemsOrSelf(n) {
		conditions = append(conditions, d.expression(item, path))
	}
	s.After = joinConditions(conditions)
}

// joinConditions returns one that holds when all do.
func joinConditions(conditions []string) string {
	parts := slices.Clone(conditions)
	for i, part := range parts {
		if len(parts) > 1 && !nameRE.MatchString(part) && !text.IsJobName(part) {
			parts[i] = "(" + part + ")"
		}
	}
	return strings.Join(parts, " and ")
}

func readClock(d *decoder, n *node, path string) string {
	text, ok := d.text(n, path)
	if _, err := calendar.ParseClock(text); ok && err != nil {
		d.errorf(n, path, "", "%s: %v", path, err)
	}
	return text
}

// keysNotInSteps are the keys of a job that a step must not have.
var keysNotInSteps = []string{"name", "schedule", "steps", "submit"}

// How the keys at the top of a flow reach its steps. A key in none of these lists is a default that a step replaces.
var (
	// flowKeys are no defaults. sharedKeys are, and apply to the flow too.
	flowKeys   = []string{"name", "description", "schedule", "notify", "flowTimeout", "dependsOn", "budget", "cleanupAtBudget", "submit"}
	sharedKeys = []string{"queue", "priority", "labels", "tags", "group", "share", "edition", "warnings"}
	// A step adds to the mappings and lists of mergedKeys.
	mergedKeys = []string{"env", "passEnv", "secrets", "inputs", "parameters", "labels", "tags", "resources", "placement", "retry", "late", "warnings"}
	// A step with one key of such a group takes none of the others.
	alternativeKeys = [][]string{{"command", "run"}, {"sweep", "map", "array"}}
)

// withDefaults returns a copy of a step that has the defaults too, but for those that it sets to null.
func withDefaults(step, defaults *node) *node {
	step, defaults = step.clone(), defaults.clone()
	spellWarningsByKind(step.get("warnings"))
	spellWarningsByKind(defaults.get("warnings"))
	for _, group := range alternativeKeys {
		if step.firstOf(group...) != nil {
			defaults.takeKeys(slices.DeleteFunc(slices.Clone(group), func(key string) bool { return step.get(key) != nil })...)
		}
	}
	for _, name := range slices.Concat(step.get("env").keys(), listItems(step.get("passEnv")), listItems(step.get("secrets"))) {
		defaults.unsetVariable(name.text)
	}
	for _, e := range defaults.entries {
		switch own := step.get(e.key.text); {
		case own == nil:
			step.entries = append(step.entries, e)
		case own.kind == kindNull:
			step.takeKeys(e.key.text)
		case !slices.Contains(mergedKeys, e.key.text):
		case own.kind == e.val.kind:
			inherited := slices.DeleteFunc(e.val.entries, func(inner entry) bool { return own.entry(inner.key.text) != nil })
			own.entries, own.items = slices.Concat(inherited, own.entries), slices.Concat(own.items, e.val.items)
		}
	}
	return step
}
