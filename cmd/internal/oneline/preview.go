// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"context"
	"iter"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// PreviewCommands returns the commands of a job's first tasks as lines for a shell. It returns fewer, or none, if they
// are not known before the job runs.
func PreviewCommands(ctx context.Context, l *jobfile.Loaded, most uint64) (lines []string) {
	for i, point := range listPoints(ctx, l, most) {
		index := sharding.IndexAt(sharding.IndexesOf(l.Spec), i)
		line, err := spellCommand(l.Spec, point, map[string]string{"index": strconv.FormatUint(index, 10), "size": strconv.FormatUint(l.Size, 10), "attempt": "1", "job": "JOB"})
		if err != nil {
			break
		}
		lines = append(lines, line)
	}
	return lines
}

// listPoints yields the parameters of the first tasks, as far as they are known before the job runs.
func listPoints(ctx context.Context, l *jobfile.Loaded, most uint64) iter.Seq2[uint64, sharding.Point] {
	return func(yield func(uint64, sharding.Point) bool) {
		pointOf := func(uint64) (sharding.Point, error) { return sharding.Point{}, nil }
		switch space := l.Spec.GetSpace(); {
		case l.Spec.GetDeferred() != nil || sharding.IsAdaptive(l.Spec) || dataset.HasShards(space.GetMap()):
			return
		case space.GetSweep() != nil:
			points, err := sharding.NewSpace(space.GetSweep())
			if err != nil {
				return
			}
			pointOf = points.At
		case space.GetMap() != nil:
			set, err := dataset.Open(ctx, l.Spec, l.Data)
			if err != nil || set.IsRemote() {
				return
			}
			records := set.NewReader(ctx)
			defer func() { _ = records.Close() }() // only read
			pointOf = records.Point
		}
		for i := range min(most, l.Size) {
			point, err := pointOf(i)
			if err != nil || !yield(i, point) {
				return
			}
		}
	}
}

func spellCommand(spec *volleyv1.JobSpec, point sharding.Point, ofTask map[string]string) (string, error) {
	lookup := func(dst []byte, name string) ([]byte, bool) {
		text, ok := ofTask[name]
		return append(dst, text...), ok
	}
	if run := spec.GetRun(); run != "" {
		template, err := sharding.ParseRun(run)
		if err != nil {
			return "", err
		}
		script, err := template.AppendPoint(nil, point, lookup)
		_, afterShebang, _ := strings.Cut(string(script), "\n")
		return strings.TrimPrefix(shellscript.WithoutChecksMark(afterShebang), shellscript.Errexit), err
	}
	var words []string
	for _, word := range spec.GetCommand() {
		template, err := sharding.ParseTemplate(word)
		if err == nil && template.IsWords() {
			words, err = template.AppendWords(words, point)
		} else if err == nil {
			var text []byte
			text, err = template.AppendPoint(nil, point, lookup)
			words = append(words, string(text))
		}
		if err != nil {
			return "", err
		}
	}
	for i, word := range words {
		words[i] = sharding.ShellQuote(word)
	}
	return strings.Join(words, " "), nil
}
