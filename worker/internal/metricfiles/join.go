// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxListedBytes bounds a list of names in a remark.
const maxListedBytes = 300

// likelyGoal matches the names that users rank by. These come first where room is short.
var likelyGoal = lazyregexp.New(`(?i)(^|[^a-z])(e?val|valid|validation|test|dev)([^a-z]|$)`)

// source is the part of a metric that one file has.
type source struct {
	file  *file
	curve *curve
}

// joinedCurves are the metrics of all files of an attempt.
type joinedCurves struct {
	series []*volleyv1.MetricSeries
	main   *volleyv1.MetricSeries
	// names are those of all other metrics, and doubt tells users which choice was made for the job's.
	names []string
	doubt string
}

// joinCurves takes the oldest file first.
func joinCurves(files []*file) (j joinedCurves) {
	var ofMain []source
	byName := map[string][]source{}
	hasLog := slices.ContainsFunc(files, func(f *file) bool { return f.hasMain && !f.isFallback && isLog(source{file: f}) })
	for _, f := range files {
		if f.isFallback && hasLog {
			continue
		}
		for _, c := range f.list {
			if c.isMain {
				ofMain = append(ofMain, source{f, c})
			}
			byName[c.name] = append(byName[c.name], source{f, c})
		}
	}
	if len(ofMain) > 0 {
		j.setMain(ofMain)
	}
	others := map[string][]source{}
	for name, sources := range byName {
		needsSplit := len(splitsOf(sources)) > 1
		for _, s := range sources {
			key := name
			if needsSplit && s.curve.split != "" {
				key = s.curve.split + "/" + name
			}
			if key != j.main.GetName() && (!s.curve.isMain || name == j.main.GetName()) {
				others[key] = append(others[key], s)
			}
		}
	}
	names := slices.Sorted(maps.Keys(others))
	rest := slices.DeleteFunc(slices.Clone(names), likelyGoal.MatchString)
	j.names = append(slices.DeleteFunc(names, func(name string) bool { return !likelyGoal.MatchString(name) }), rest...)
	for _, name := range j.names {
		sources := slices.DeleteFunc(others[name], func(s source) bool { return s.file.isGivenUp() || !s.file.hasMain && (s.file.isFallback || !isLog(s)) })
		if len(sources) > 0 && len(j.series) < metrichistory.MaxMetrics {
			series, _ := joinSources(name, sources, j.main)
			j.series = append(j.series, series)
		}
	}
	return j
}

func (j *joinedCurves) setMain(sources []source) {
	name := sources[0].file.main
	sources = preferSources(preferSources(sources, func(s source) bool { return s.file.hasSteps }), isLog)
	if splits := splitsOf(sources); len(splits) > 1 {
		chosen := splits[len(splits)-1]
		sources = preferSources(sources, func(s source) bool { return s.curve.split == chosen })
		j.doubt = fmt.Sprintf("%s is logged for %s, and %s/%[1]s is taken: say which in `metric`", name, strings.Join(splits, " and "), chosen)
	}
	j.main, sources = joinSources(name, sources, nil)
	j.series = append(j.series, j.main)
	newest := sources[len(sources)-1]
	own := newest.curve.history.MainSeries()
	if !isLog(newest) && len(own.Steps) > 1 {
		j.doubt = fmt.Sprintf("%s is taken from %s, which has no column for the step or epoch", name, path.Base(newest.file.name))
	}
	if newest.curve.hasRestarted && !newest.file.isRestored {
		j.doubt = fmt.Sprintf("the steps of %s begin again in %s, as for several folds, and only the last run is taken", name, newest.file.name)
	}
	for _, s := range sources {
		other := s.curve.history.MainSeries()
		if !s.file.isRestored && !s.curve.isNumbered && other.Steps[0] >= own.Steps[0] && cmp.Compare(other.Values[0], own.Values[0]) != 0 {
			j.doubt = fmt.Sprintf("several runs have logged %s, and the last is taken, in %s", name, newest.file.name)
		}
	}
}

func (j *joinedCurves) listNames() string {
	size := 0
	for i, name := range j.names {
		size += len(name) + len(", ")
		if size > maxListedBytes {
			return fmt.Sprintf("%s and %d more", strings.Join(j.names[:i], ", "), len(j.names)-i)
		}
	}
	return cmp.Or(strings.Join(j.names, ", "), "no other metric")
}

// isLog is false for what may be a table of data or predictions.
func isLog(s source) bool { return s.file.hasSteps || isNamedLikeLog(path.Base(s.file.name)) }

// preferSources returns those that are wanted, or all if none is.
func preferSources(sources []source, isWanted func(source) bool) []source {
	if !slices.ContainsFunc(sources, isWanted) {
		return sources
	}
	return slices.DeleteFunc(slices.Clone(sources), func(s source) bool { return !isWanted(s) })
}

// splitsOf returns the splits that the sources name, the preferred one last.
func splitsOf(sources []source) []string {
	return slices.DeleteFunc(slices.Clone(splitNames), func(split string) bool {
		return !slices.ContainsFunc(sources, func(s source) bool { return s.curve.split == split })
	})
}

// joinSources returns a metric in the format that has come furthest, and the sources of that format. main is the job's
// metric, or nil.
func joinSources(name string, sources []source, main *volleyv1.MetricSeries) (best *volleyv1.MetricSeries, used []source) {
	byFormat := map[format][]source{}
	for _, s := range preferSources(sources, func(s source) bool { return s.file.hasSteps }) {
		byFormat[s.file.format] = append(byFormat[s.file.format], s)
	}
	for _, f := range slices.Sorted(maps.Keys(byFormat)) {
		if series := continueSources(byFormat[f], main); best == nil || metrichistory.LastStep(series) > metrichistory.LastStep(best) {
			best, used = series, byFormat[f]
		}
	}
	best.Name = name
	return best, used
}

// continueSources lets each source continue those before it.
func continueSources(sources []source, main *volleyv1.MetricSeries) *volleyv1.MetricSeries {
	all := metrichistory.History{Main: sources[0].file.main, KeptSteps: func() []uint64 { return metrichistory.AppendRankedSteps(nil, main, true) }}
	for _, s := range sources {
		part := s.curve.history.MainSeries()
		part.Counted = s.curve.isNumbered
		if before := all.MainSeries(); before != nil && cmp.Compare(before.Values[0], part.Values[0]) == 0 {
			part.Counted = false // it is a copy, and replaces the other
		}
		all.Continue([]*volleyv1.MetricSeries{part})
	}
	series := all.MainSeries()
	series.Counted = series.Counted && !sources[0].file.isRestored
	return series
}
