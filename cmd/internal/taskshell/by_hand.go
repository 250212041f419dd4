// SPDX-License-Identifier: Apache-2.0

package taskshell

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/shellenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// LineByHand returns a shell line that runs one task in the submitter's folder. A text with a placeholder that only a
// worker can fill, such as {records}, stays as it is.
func LineByHand(d *volleyv1.JobDetail) string {
	spec, point := d.GetSpec(), pointOf(d)
	if len(spec.GetSpace().GetSweep().GetConfigFiles()) > 0 { // the files in the submitter's folder lack the point's values
		task := fmt.Sprintf("%s:%d", d.GetJob().GetId(), d.GetChild().GetIndex())
		return fmt.Sprintf("volley get %s --source --to %s && cd %[2]s && volley run", task, "task-"+strings.ReplaceAll(task, ":", "-"))
	}
	builtins := map[string]any{"index": d.GetChild().GetIndex(), "attempt": 1, "job": d.GetJob().GetId(), "size": d.GetJob().GetSize()}
	expand := func(parse func(string) (*sharding.Template, error), text string) []string {
		t, err := parse(text)
		if err == nil && t.IsWords() {
			words, _ := t.AppendWords(nil, point)
			return words
		}
		var word []byte
		if err == nil {
			word, err = t.AppendPoint(nil, point, func(dst []byte, name string) ([]byte, bool) {
				return fmt.Append(dst, builtins[name]), builtins[name] != nil
			})
		}
		if err != nil {
			return []string{text}
		}
		return []string{string(word)}
	}
	words := []string{"env", fmt.Sprint("VOLLEY_INDEX=", builtins["index"]), "VOLLEY_PARAMS=" + point.String()}
	for name, value := range point.All() {
		words = append(words, "VOLLEY_PARAM_"+strings.ToUpper(name)+"="+value.String())
	}
	for _, v := range spec.GetEnv() {
		if shellenv.IsDigest(v.GetName()) {
			continue
		}
		words = append(words, v.GetName()+"="+strings.Join(expand(sharding.ParseTemplate, v.GetValue()), " "))
	}
	for _, word := range spec.GetCommand() {
		words = append(words, expand(sharding.ParseTemplate, word)...)
	}
	if run := spec.GetRun(); run != "" {
		interpreter := "bash"
		if first, _, _ := strings.Cut(run, "\n"); strings.HasPrefix(first, "#!") {
			interpreter = first[2:]
		}
		words = slices.Concat(words, strings.Fields(interpreter), []string{"-c"}, expand(sharding.ParseRun, run))
	}
	if spec.GetContainer() != nil {
		words = append([]string{"volley", "run", "--dir", ".volley", "--image", spec.GetContainer().GetImage().GetName(), "--"}, words...)
	}
	return joinWords([]string{"cd", cmp.Or(spec.GetWorkdir(), sharding.StartDir(spec), ".")}) + " && " + joinWords(words)
}

// pointOf prefers the sweep itself, which knows the order and spelling of its parameters.
func pointOf(d *volleyv1.JobDetail) sharding.Point {
	if sweep := d.GetSpec().GetSpace().GetSweep(); sweep != nil && !sharding.IsAdaptive(d.GetSpec()) {
		if space, err := sharding.NewSpace(sweep); err == nil {
			point, _ := space.At(sharding.PositionFrom(d.GetJob().GetArrayIndexes(), d.GetChild().GetIndex()))
			return point
		}
	}
	var params map[string]json.RawMessage
	_ = json.Unmarshal([]byte(d.GetChild().GetParams()), &params) // a task may have none
	names := slices.Sorted(maps.Keys(params))
	values := make([]sharding.Value, len(names))
	for i, name := range names {
		values[i] = sharding.JSONValue(string(params[name]))
		var text string
		if err := json.Unmarshal(params[name], &text); err == nil {
			values[i] = sharding.StringValue(text)
		}
	}
	point, _ := sharding.NewPoint(names, values)
	return point
}
