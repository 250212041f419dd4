// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Flags are those that stand for one key of a job, as typed. Empty: not given.
type Flags struct {
	Name, Array, CPUs, GPUs, Memory, Nodes, Timeout, Retries, Rate string
}

const maxRetries = 99

var (
	// binarySizeRE matches 4G, which is a power of two for the flags of Slurm, Docker and Kubernetes alike.
	binarySizeRE = lazyregexp.New(`(?i)^([\d.]+)([kmgt])i?$`)
	// indexRangeRE has the groups first index, last index and Slurm's number of tasks at once.
	indexRangeRE = lazyregexp.New(`^(\d{1,18})(?:-|\.\.)(\d{1,18})(?:%(\d+))?$`)
	torchrunRE   = lazyregexp.New(`\b(torchrun|torch\.distributed\.run)\b`)
)

// CompleteOptions adds the keys of the flags, before those that o sets already. A command that has one of the flags
// becomes a job of the edition. command is nil for a job file or a definition.
func (f Flags) CompleteOptions(o *jobfile.Options, command []string) error {
	settings, err := f.listSettings()
	if err != nil || len(settings) == 0 {
		return err
	}
	o.PrependSettings(settings...)
	AdoptCommand(o, command)
	mayCallTorchrun := slices.ContainsFunc(command, torchrunRE.MatchString) || (f.Nodes != "" && command != nil)
	if gpus, _ := strconv.Atoi(f.GPUs); gpus > 1 && mayCallTorchrun { // by itself, it starts one process
		o.Env = slices.Concat([]string{"PET_NPROC_PER_NODE=" + strconv.Itoa(gpus)}, o.Env)
	}
	return nil
}

// AdoptCommand makes the command of `volley run` a job of the edition that is named after its script.
func AdoptCommand(o *jobfile.Options, words []string) {
	if o.Line == nil && len(words) > 0 {
		o.DefaultEdition = jobfile.Edition
		o.Line = &jobfile.Line{Program: (&command{words: words}).findProgram()}
	}
}

func (f Flags) listSettings() (settings []jobfile.Setting, _ error) {
	tasks, atOnce, err := parseArray(f.Array)
	if err != nil {
		return nil, err
	}
	retries, err := strconv.ParseUint(f.Retries, 10, 8)
	if f.Retries != "" && (err != nil || retries > maxRetries) {
		return nil, fmt.Errorf("--retries %s: want a number from 0 to %d", f.Retries, maxRetries)
	}
	memory := f.Memory
	if m := binarySizeRE.FindStringSubmatch(memory); m != nil {
		memory = m[1] + strings.ToUpper(m[2]) + "iB"
	}
	for _, row := range []struct{ flag, typed, key, value string }{
		{"name", f.Name, "name", f.Name},
		{"array", f.Array, "array", tasks},
		{"array", f.Array, "concurrency", atOnce},
		{"cpus", f.CPUs, "resources.cpu", f.CPUs},
		{"gpus", f.GPUs, "resources.gpu", f.GPUs},
		{"memory", f.Memory, "resources.memory", memory},
		{"nodes", f.Nodes, "multiNode.nodes", f.Nodes},
		{"timeout", f.Timeout, "timeout", f.Timeout},
		{"retries", f.Retries, "retry.attempts", strconv.FormatUint(retries+1, 10)},
		{"rate", f.Rate, "rate", f.Rate},
	} {
		if row.typed != "" && row.value != "" {
			settings = append(settings, jobfile.Setting{Typed: "--" + row.flag + " " + row.typed, Key: row.key, Value: encodeFlagValue(row.value)})
		}
	}
	return settings, nil
}

// parseArray takes a number of tasks, or Slurm's range if that begins at 0.
func parseArray(text string) (tasks, atOnce string, _ error) {
	m := indexRangeRE.FindStringSubmatch(text)
	if m == nil && strings.ContainsAny(text, ",:") {
		return "", "", fmt.Errorf("--array %s: want a number of tasks; for chosen numbers write `volley sweep i=1,3 -- COMMAND {i}`, or i=1..9..2 for steps", text)
	}
	if m == nil {
		tasks, atOnce, _ = strings.Cut(text, "%")
		if tasks == "" {
			return text, "", nil
		}
		return tasks, atOnce, nil
	}
	first, _ := strconv.ParseInt(m[1], 10, 64) // 18 digits fit
	last, _ := strconv.ParseInt(m[2], 10, 64)
	if first != 0 {
		return "", "", fmt.Errorf("--array %s: {index} counts from 0; write --array %d, or for these numbers `volley sweep i=%d..%d -- COMMAND {i}`", text, max(last-first+1, 1), first, last)
	}
	return strconv.FormatInt(last+1, 10), m[3], nil
}

// encodeFlagValue returns a number as it is, and anything else as text.
func encodeFlagValue(value string) string {
	if decimalRE.MatchString(value) {
		return value
	}
	return strconv.Quote(value)
}
