// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/sharding"
)

// Sweep is the line of `volley sweep`.
type Sweep struct {
	// Params are NAME=VALUES, or one table with a row for each point.
	Params, Command []string
	// Min, Max and Trials are the values of those flags, or empty.
	Min, Max, Trials string
}

// NewSweep makes the job of a line whose other flags are in o.
func NewSweep(ctx context.Context, s Sweep, o jobfile.Options) (*Job, error) {
	params, err := parseParameters(s.Params)
	isTable := err != nil && len(s.Params) == 1 && isRegularFile(s.Params[0])
	hasFormat := setsKey(o, "sweep.format") || setsKey(o, "sweep.delimiter")
	if isTable && (hasFormat || table.DetectFormat(s.Params[0]) != table.Auto) {
		params = readParameters(ctx, s.Params[0], o)
		err = nil
	}
	if err != nil {
		return nil, err
	}
	if len(s.Command) == 0 {
		return nil, fmt.Errorf("write the command after `--`, as in `volley sweep %s -- python train.py`", sharding.ShellQuote(s.Params[0]))
	}
	j := newJob(parseCommand(s.Command, chooseShell(o.Image != "")), o.Env)
	if err := j.command.checkOperators(); err != nil {
		return nil, err
	}
	j.line.WorksInCopies = true
	addSearch(j, s)
	if isTable {
		j.addSetting(s.Params[0], "sweep.sampler", "file")
		j.addSetting(s.Params[0], "sweep.file", strconv.Quote(s.Params[0]))
	}
	placed := slices.Concat(j.command.listPlaceholders(), listPlaceholders(o.Set...))
	if slices.Contains(j.command.words, "{}") && len(params) > 0 {
		return nil, fmt.Errorf("{} is for `volley map`; name the parameter, as in {%s}", params[0].name)
	}
	hasAllParams := slices.Contains(placed, sharding.AllParams) && !slices.ContainsFunc(params, func(p parameter) bool { return p.name == sharding.AllParams })
	appends := !hasAllParams && !setsKey(o, "sweep.config") && j.command.readsArguments() // else the loader warns of unused ones
	names := []string{sharding.AllParams}
	var unplaced []parameter
	for _, p := range params {
		p.isSampled = s.Trials != "" || setsKey(o, "sweep.points")
		p.isAppended = !slices.Contains(placed, p.name)
		if !isTable {
			values, err := p.encodeValues()
			if err != nil {
				return nil, fmt.Errorf("%s: %w", p.spellWith(p.values), err)
			}
			j.addSetting(p.name+"="+p.values, "sweep.params."+p.name, values)
		}
		names = append(names, p.name)
		if p.isAppended && appends {
			unplaced = append(unplaced, p)
		}
	}
	if len(unplaced) > 0 {
		options := spellOptions(unplaced, len(unplaced) == len(params), j.command.usesHydra())
		if err := j.command.appendWords(options, "{"+unplaced[0].name+"}"); err != nil {
			return nil, err
		}
	}
	j.command.quoteValuesInScript(names)
	isOwnProgram := filepath.IsLocal(j.line.Program) && isRegularFile(j.line.Program)
	if _, at := j.command.findShellScript(); at >= 0 && isOwnProgram { // the loader does not look into such a script
		j.addSetting(j.line.Program, "inputs", "["+strconv.Quote(j.line.Program)+"]")
	}
	return j, nil
}

// readParameters returns the columns of a table of points, without their values. If it has none, the loader says why.
func readParameters(ctx context.Context, path string, o jobfile.Options) (params []parameter) {
	o.Set = append([]string{"sweep.file=" + strconv.Quote(path)}, o.Set...)
	for _, name := range placeholdersOfColumns(jobfile.ReadSweepColumns(ctx, o)) {
		params = append(params, parameter{name: name})
	}
	return params
}

func parseParameters(words []string) (params []parameter, _ error) {
	if len(words) == 0 {
		return nil, errors.New("name the values to try before `--`, as in `volley sweep lr=0.1,0.01 seed=1..5 -- python train.py`")
	}
	for _, word := range words {
		name, values, hasValues := strings.Cut(word, "=")
		switch earlier := slices.IndexFunc(params, func(p parameter) bool { return p.name == name }); {
		case !utf8.ValidString(word):
			return nil, fmt.Errorf("%q is not UTF-8", word)
		case !hasValues && len(params) > 0:
			last := params[len(params)-1]
			joined := strings.TrimPrefix(strings.TrimSuffix(last.values, ",")+","+word, ",")
			return nil, fmt.Errorf("%s is no NAME=VALUES; separate values by commas alone, as in %s", sharding.ShellQuote(word), last.spellWith(joined))
		case !hasValues || name == "":
			return nil, fmt.Errorf("%s is no NAME=VALUES, such as lr=0.1,0.01 or seed=1..5", sharding.ShellQuote(word))
		case earlier >= 0:
			first := params[earlier]
			return nil, fmt.Errorf("%s is given twice; write its values in one word and without braces, as in %s or %s", name, first.spellWith(first.values+","+values), first.spellWith("1..5"))
		}
		params = append(params, parameter{name: name, values: values})
	}
	return params, nil
}

// addSearch sets the metric, and the sampler of --trials.
func addSearch(j *Job, s Sweep) {
	sampler := "sobol"
	if metric := cmp.Or(s.Min, s.Max); metric != "" {
		goal := "min"
		if s.Max != "" {
			goal = "max"
		}
		j.addSetting("--"+goal+" "+metric, "metric", fmt.Sprintf("{name: %s, goal: %s}", strconv.Quote(metric), goal))
		sampler = "gp"
	}
	if s.Trials != "" {
		j.addSetting("--trials "+s.Trials, "sweep.sampler", sampler)
		j.addSetting("--trials "+s.Trials, "sweep.points", encodeFlagValue(s.Trials))
	}
}

// spellOptions returns the words that pass these parameters. {args} does not depend on their order, so neither does reuse.
func spellOptions(params []parameter, areAll, isHydra bool) (words []string) {
	format := "argparse"
	if isHydra {
		format = "hydra"
	}
	// A format would quote what Hydra is to read itself.
	staysAsTyped := func(p parameter) bool { return isHydra && p.hasHydraSyntax() }
	needsOwnWord := func(p parameter) bool { return staysAsTyped(p) || p.name == sharding.AllParams }
	if areAll && !slices.ContainsFunc(params, needsOwnWord) {
		return []string{"{" + strings.TrimSuffix(sharding.AllParams+":"+format, ":argparse") + "}"}
	}
	for _, p := range params {
		if staysAsTyped(p) {
			words = append(words, p.name+"={"+p.name+"}")
		} else {
			words = append(words, "{"+p.name+":"+format+"}")
		}
	}
	return words
}

// setsKey reports whether a --set gives the key, or one below it.
func setsKey(o jobfile.Options, key string) bool {
	return slices.ContainsFunc(o.Set, func(s string) bool { return strings.HasPrefix(s, key+"=") || strings.HasPrefix(s, key+".") })
}
