// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// optionReader parses the values of options, and keeps the first error.
type optionReader struct {
	options Options
	err     error
}

func (o *optionReader) fail(name string, err error) {
	if o.err == nil && err != nil {
		o.err = fmt.Errorf("%s=%s: %w", name, o.options[name], err)
	}
}

// readOption returns the zero value for an option that is missing or wrong.
func readOption[T any](o *optionReader, name string, parse func(string) (T, error)) T {
	var zero T
	text, ok := o.options[name]
	if !ok {
		return zero
	}
	value, err := parse(text)
	if err != nil {
		o.fail(name, err)
		return zero
	}
	return value
}

// NewRequest checks the values of options, and works out what they ask for.
func NewRequest(options Options) (Request, error) {
	for _, o := range optionTable {
		if o.fate == refused && options.HasAny(o.name) { // a variable may have set it
			return Request{}, o.refusal()
		}
	}
	o := &optionReader{options: options}
	r := Request{
		Name:       options["--job-name"],
		Partition:  options["--partition"],
		Account:    options["--account"],
		QOS:        options["--qos"],
		Constraint: options["--constraint"],
		Comment:    options["--comment"],
		Exclusive:  readOption(o, "--exclusive", parseExclusive),
		Time:       readOption(o, "--time", parseTimeLimit),
		Output:     options["--output"],
		Error:      options["--error"],
		Input:      options["--input"],
		OpenMode:   readOption(o, "--open-mode", parseOpenMode),
		Chdir:      options["--chdir"],
		Export:     options["--export"],
		Hold:       options.HasAny("--hold"),
		NoRequeue:  options.HasAny("--no-requeue"),
		Begin:      options["--begin"],
		Priority:   readOption(o, "--priority", parsePriority),
	}
	if options.HasAny("--signal") {
		r.Signal = new(readOption(o, "--signal", parseWarningSignal))
	}
	readOption(o, "--begin", func(text string) (time.Time, error) { return ParseBegin(text, time.Time{}) })
	r.Array = readOption(o, "--array", parseArray)
	o.fail("--dependency", r.addDependencies(options["--dependency"]))
	r.readResources(o)
	if o.err != nil {
		return Request{}, o.err
	}
	return r, nil
}

// parseExclusive tells whether a job has its nodes to itself. With a value, it shares them with jobs of the same owner.
func parseExclusive(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "", "exclusive", "topo":
		return true, nil
	case "user", "mcs", "oversubscribe":
		return false, nil
	}
	return false, errors.New("want no value, user, mcs or topo")
}

func parseOpenMode(text string) (string, error) {
	for _, mode := range []string{"append", "truncate"} {
		if text != "" && strings.HasPrefix(mode, strings.ToLower(text)) {
			return mode, nil
		}
	}
	return "", errors.New("want append or truncate")
}

func parsePriority(text string) (int, error) {
	if strings.EqualFold(text, "top") {
		return math.MaxInt32, nil
	}
	priority, err := parseNumber(text, 0, math.MaxUint32)
	return int(min(priority, math.MaxInt32)), err
}

var dependencyTypes = map[string]volleyv1.DependencyType{
	"after":            volleyv1.DependencyType_DEPENDENCY_TYPE_STARTED,
	"afterany":         volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED,
	"afterburstbuffer": volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED,
	"aftercorr":        volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N,
	"afternotok":       volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED,
	"afterok":          volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE,
}

// addDependencies reads a list such as afterok:17:18_3,singleton.
func (r *Request) addDependencies(list string) error {
	if strings.Contains(list, "?") {
		return errors.New("`?` (any one of them) is not supported: a job waits for all its dependencies")
	}
	if list == "0" { // Slurm's way to say none
		return nil
	}
	for _, item := range splitList(list) {
		if strings.EqualFold(item, "singleton") {
			r.Singleton = true
			continue
		}
		ids := strings.Split(item, ":")
		kind := dependencyTypes["afterany"] // of an id alone, also of the 18 in afterok:17,18
		if named, ok := dependencyTypes[strings.ToLower(ids[0])]; ok {
			kind = named
			ids = ids[1:]
		} else if !isDigit(item[0]) {
			return fmt.Errorf("%q is none of after, afterany, aftercorr, afternotok, afterok and singleton", ids[0])
		}
		if len(ids) == 0 || slices.Contains(ids, "") {
			return errors.New("a job id is missing")
		}
		for _, id := range ids {
			id = strings.TrimSuffix(strings.TrimSuffix(id, "+0"), "_*")
			if err := checkJobID(id); err != nil {
				return err
			}
			r.Dependencies = append(r.Dependencies, &volleyv1.Dependency{JobId: id, Type: kind})
		}
	}
	return nil
}

func checkJobID(id string) error {
	if strings.Contains(id, "+") {
		return errors.New("a delay after another job (+MINUTES) is not supported")
	}
	for _, part := range strings.SplitN(id, "_", 2) {
		if _, err := parseNumber(part, 0, math.MaxInt64); err != nil {
			return fmt.Errorf("%q is no job id such as 17 or 17_3", id)
		}
	}
	return nil
}
