// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxInputFiles bounds the files that a job takes from others, and the results that it looks at: all are in its spec.
const maxInputFiles = 100_000

var errTooManyInputs = &client.Error{Kind: client.Invalid, Msg: "inputs: that is more than 100,000 files or tasks: give the job before `outputs.to`, and read the files there"}

// inputSource is a job whose outputs another takes.
type inputSource struct {
	*volleyv1.JobInput
	job *volleyv1.Job
	// results are those that may be chosen, by index, also those that have failed.
	results []*volleyv1.Child
	// hasMatched says for `of: all` which entries of `files` some result has.
	hasMatched map[string]bool
	// per is the metric.per of the job, if results are the best of each of its values.
	per []string
}

// readInputSource lists the results of the job or task with that id.
func readInputSource(ctx context.Context, c *client.Client, in *volleyv1.JobInput, id string) (*inputSource, error) {
	jobID, index, isTask := strings.Cut(id, ":")
	d, err := c.Job(ctx, client.Ref{ID: jobID})
	if err != nil {
		return nil, err
	}
	s := &inputSource{JobInput: in, job: d.GetJob()}
	req := &volleyv1.ListResultsRequest{JobId: jobID, Records: sharding.HasRecordOutputs(d.GetSpec())}
	switch isBest := in.GetOf() == volleyv1.InputChoice_INPUT_CHOICE_BEST && !isTask; {
	case !sharding.KeepsFiles(d.GetSpec()) && !s.job.GetHidden():
		return nil, s.errorf("keeps no files: give it `outputs: [%s]`", strings.Join(in.GetFiles(), ", "))
	case !isTask && !client.Terminal(s.job.GetState()):
		return nil, s.errorf("is being run again: repeat this one when it has ended")
	case s.job.GetHidden(): // the call for its results is refused, and says whom to ask
	case isBest && s.job.GetMetric() == nil:
		return nil, s.errorf("has no `metric` that tells the best")
	case isBest && s.job.GetArray():
		req.Order, req.Limit, req.States = volleyv1.ResultOrder_RESULT_ORDER_METRIC, 1, []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED}
		req.LimitPerValue = true
		s.per = s.job.GetMetric().GetPer()
	}
	for result, err := range c.Results(ctx, req) {
		switch {
		case err != nil:
			return nil, err
		case isTask && strconv.FormatUint(result.GetIndex(), 10) != index:
		case len(s.results) == maxInputFiles:
			return nil, errTooManyInputs
		case s.job.GetMultiNode() && len(s.results) == 1: // its ranks have one result
			s.results[0].Files = append(s.results[0].Files, result.GetFiles()...)
		default:
			s.results = append(s.results, &volleyv1.Child{Index: result.Index, State: result.State, Params: result.Params, Files: result.Files, Stopped: result.Stopped})
		}
	}
	if len(s.results) == 0 {
		return nil, s.errorf("has no result with a value of its metric")
	}
	return s, nil
}

// errorf continues a sentence about the source.
func (s *inputSource) errorf(format string, args ...any) error {
	return &client.Error{Kind: client.Invalid, Msg: fmt.Sprintf("inputs: job %s (%s) ", s.job.GetId(), s.job.GetName()) + fmt.Sprintf(format, args...)}
}

// filesOf returns the wanted outputs of a result, under the names that tasks find them by. Its errors do not name
// the result, so that tasks which fail alike are counted together.
func (s *inputSource) filesOf(result *volleyv1.Child) (files []*volleyv1.OutputFile, _ error) {
	if result.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED {
		return nil, s.errorf("has failed in the task whose files are wanted")
	}
	pairs := []string{"{index}", strconv.FormatUint(result.GetIndex(), 10)}
	for name, value := range paramsOf(result.GetParams()) {
		pairs = append(pairs, "{"+name+"}", value)
	}
	placeholders, taken := strings.NewReplacer(pairs...), map[string]bool{}
	folder := placeholders.Replace(s.GetTo())
	if strings.Contains(folder, "{") || !filepath.IsLocal(path.Join(".", folder)) || path.IsAbs(folder) {
		return nil, s.errorf("makes %q of `to`, which must be a relative path without `..`, with placeholders of that job", folder)
	}
	for _, wanted := range s.GetFiles() {
		glob, found := []string{placeholders.Replace(wanted)}, false
		for _, f := range result.GetFiles() {
			matches := provenance.Ignores(glob, f.GetName())
			if matches && !taken[f.GetName()] {
				files = append(files, &volleyv1.OutputFile{Name: path.Join(folder, f.GetName()), Size: f.Size, Mode: f.Mode, Digest: f.Digest})
				taken[f.GetName()] = true
			}
			found = found || matches
		}
		if s.GetOf() == volleyv1.InputChoice_INPUT_CHOICE_ALL { // a folder or glob may be empty in some results
			s.hasMatched[wanted] = s.hasMatched[wanted] || found
		} else if !found && result.GetStopped() != nil {
			return nil, s.errorf("has stopped the task before it wrote %q", wanted)
		} else if !found {
			return nil, s.errorf("has no output %q: `volley get %s --list` names them", wanted, s.job.GetId())
		}
	}
	return files, nil
}

// isComplete is false also for a trial that was stopped early: its values and its model are half done.
func isComplete(result *volleyv1.Child) bool {
	return result.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED && result.GetStopped() == nil
}

// commonFiles returns the files of the one result, or of all that have run to their end.
func (s *inputSource) commonFiles() (all []*volleyv1.OutputFile, _ error) {
	s.hasMatched = map[string]bool{}
	for _, result := range s.results {
		if !isComplete(result) && len(s.results) > 1 {
			continue
		}
		files, err := s.filesOf(result)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	for _, wanted := range s.GetFiles() {
		if matched, wasSought := s.hasMatched[wanted]; wasSought && !matched {
			return nil, s.errorf("has no output %q: `volley get %s --list` names them", wanted, s.job.GetId())
		}
	}
	if len(all) == 0 {
		return nil, s.errorf("has no task that has succeeded")
	}
	return all, nil
}

// pairTasks returns the result that each task of spec gets its files from, or nil if all tasks get the same.
func (s *inputSource) pairTasks(spec *volleyv1.JobSpec) ([]*volleyv1.Child, error) {
	space := spec.GetSpace()
	switch m := space.GetMap(); {
	case len(s.per) > 0 && !s.namesFilesApart():
		return s.pairValues(spec)
	case s.GetOf() != volleyv1.InputChoice_INPUT_CHOICE_UNSPECIFIED:
		return nil, nil
	case pairsRows(spec, s.JobInput):
		succeeded := slices.DeleteFunc(s.results, func(c *volleyv1.Child) bool { return !isComplete(c) })
		if m.GetShard() != nil || m.GetServe() || m.GetGrow() != nil || uint64(len(succeeded)) != m.GetData().GetRecords() {
			return nil, s.errorf("can give the files of a row only to a task with that one row: remove `shard`, `serve` and `grow`, or write `of: all`")
		}
		return succeeded, nil
	case space.GetSweep() != nil && !sharding.IsAdaptive(spec) && s.results[0].GetParams() != "" && uint64(len(s.results)) >= s.job.GetSize():
		return s.pairPoints(space.GetSweep())
	case len(s.results) == 1:
		return nil, nil
	case space.GetArray() == uint64(len(s.results)):
		return s.results, nil
	}
	return nil, s.errorf("has %d results: write `of: best` or `of: all`, or `map: {over: {job: %s}}` to run once for each", len(s.results), s.job.GetName())
}

// namesFilesApart reports whether the files of several results get different names.
func (s *inputSource) namesFilesApart() bool {
	isPlain := func(name string) bool { return !strings.Contains(name, "{") }
	return !isPlain(s.GetTo()) || !slices.ContainsFunc(s.GetFiles(), isPlain)
}

// pairValues gives each point of a sweep the best result of its own value of per.
func (s *inputSource) pairValues(spec *volleyv1.JobSpec) ([]*volleyv1.Child, error) {
	asIfOwn := &volleyv1.JobSpec{Space: spec.GetSpace(), Metric: &volleyv1.Metric{Per: s.per}}
	if score.CheckPer(asIfOwn) != nil || sharding.IsAdaptive(spec) {
		return nil, s.errorf("has a best result for each %s: sweep over that too, or give each a folder with `to: \"best/{%s}\"`", strings.Join(s.per, " and "), strings.Join(s.per, "}-{"))
	}
	return s.pairPoints(spec.GetSpace().GetSweep())
}

// pairsRows reports whether the tasks of a map get the files of the row that they run for.
func pairsRows(spec *volleyv1.JobSpec, in *volleyv1.JobInput) bool {
	return in.GetOf() == volleyv1.InputChoice_INPUT_CHOICE_UNSPECIFIED && spec.GetSpace().GetMap() != nil && spec.GetDependsOn()[in.GetDependency()].GetGivesRecords()
}

// pairPoints finds for each point the one result that agrees with it in the parameters that both jobs have.
func (s *inputSource) pairPoints(sweep *volleyv1.Sweep) (paired []*volleyv1.Child, _ error) {
	space, err := sharding.NewSpace(sweep)
	if err != nil {
		return nil, err
	}
	if space.Len() > maxInputFiles {
		return nil, errTooManyInputs
	}
	var points []string
	isOwn, isShared := map[string]bool{}, map[string]bool{}
	for _, point := range space.Points(0) {
		points = append(points, point.String())
		for name := range paramsOf(point.String()) {
			isOwn[name] = true
		}
	}
	for _, result := range s.results {
		for name := range paramsOf(result.GetParams()) {
			isShared[name] = isOwn[name] && (len(s.per) == 0 || slices.Contains(s.per, name))
		}
	}
	alike := map[string][]*volleyv1.Child{}
	for _, result := range s.results {
		key := keyOfPoint(result.GetParams(), isShared)
		alike[key] = append(alike[key], result)
	}
	for _, point := range points {
		switch found := alike[keyOfPoint(point, isShared)]; len(found) {
		case 0:
			return nil, s.errorf("has no point like %s", point)
		case 1:
			paired = append(paired, found[0])
		default:
			return nil, s.errorf("has %d points like %s, such as %s: sweep over those parameters too, or write `of: best` or `of: all`", len(found), point, found[0].GetParams())
		}
	}
	return paired, nil
}

// keyOfPoint is equal for points that agree in the shared parameters. 1e-3 is 0.001, but 3.10 may be a version.
func keyOfPoint(params string, isShared map[string]bool) string {
	var parts []string
	for name, value := range paramsOf(params) {
		if !sharding.IsVersion(value) {
			value = sharding.NumberValue(value).Canonical().String()
		}
		if isShared[name] {
			parts = append(parts, strconv.Quote(name)+strconv.Quote(value))
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, "")
}

// paramsOf returns the members of a JSON object as text.
func paramsOf(object string) map[string]string {
	params := map[string]string{}
	members, _ := rows.AppendMembers(nil, object) // a task without parameters has none
	for _, m := range members {
		params[rows.Unquote(m.Key)] = rows.Unquote(m.Value)
	}
	return params
}
