// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/shellscript"
)

// Flags are those that stand for one key of a job, as typed. Empty: not given.
type Flags struct {
	Name, Array, CPUs, GPUs, Memory, Nodes, Timeout, Retries, Rate string
}

const maxRetries = 99

var (
	// binarySizeRE matches 4G, which is a power of two for the flags of Slurm, Docker and Kubernetes alike.
	binarySizeRE = lazyregexp.New(`(?i)^([\d.]+)([kmgt])i?$`)
	torchrunRE   = lazyregexp.New(`\b(torchrun|torch\.distributed\.run)\b`)
)

// CompleteOptions adds the keys of the flags, before those that o sets already. A command that has one of the flags
// is named after its script. words are nil for a job file or a definition.
func (f Flags) CompleteOptions(o *jobfile.Options, words []string) error {
	settings, err := f.listSettings(&command{words: words})
	if err != nil || len(settings) == 0 {
		return err
	}
	o.PrependSettings(settings...)
	AdoptCommand(o, words)
	mayCallTorchrun := slices.ContainsFunc(words, torchrunRE.MatchString) || (f.Nodes != "" && words != nil)
	if gpus, _ := strconv.Atoi(f.GPUs); gpus > 1 && mayCallTorchrun { // by itself, it starts one process
		o.Env = slices.Concat([]string{"PET_NPROC_PER_NODE=" + strconv.Itoa(gpus)}, o.Env)
	}
	return nil
}

// WrapForShell lets `volley run` take what sweep and map take after `--`: a line in quotes, a NAME=VALUE before the
// program, or a shell's function.
func WrapForShell(words []string, o jobfile.Options) []string {
	hasValues := setsKey(o, "sweep") || setsKey(o, "map") // the shell would run them as code
	switch {
	case len(words) == 0:
		return words
	case len(words) == 1 && jobfile.IsShellLine(words[0]) && !hasValues:
		line := words[0]
		if !turnsErrexitOff(o) {
			line = shellscript.WithErrexit(line)
		}
		return []string{chooseShell(o.Image != ""), "-c", line}
	case len(words) > 1 && assignmentRE.MatchString(words[0]):
		return slices.Concat([]string{"env"}, words)
	}
	return wrapShellFunction(words)
}

func turnsErrexitOff(o jobfile.Options) bool { return slices.Contains(o.Set, "errexit=false") }

// AdoptCommand makes the command of `volley run` a Line, which is named after its script.
func AdoptCommand(o *jobfile.Options, words []string) {
	if o.Line == nil && len(words) > 0 {
		o.Line = &jobfile.Line{Program: (&command{words: words}).findProgram()}
	}
}

func (f Flags) listSettings(c *command) ([]jobfile.Setting, error) {
	settings, err := listArraySettings(f.Array, c)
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
		{"cpus", f.CPUs, "resources.cpu", f.CPUs},
		{"gpus", f.GPUs, "resources.gpu", f.GPUs},
		{"memory", f.Memory, "resources.memory", memory},
		{"nodes", f.Nodes, "multiNode.nodes", f.Nodes},
		{"timeout", f.Timeout, "timeout", f.Timeout},
		{"retries", f.Retries, "retry.attempts", strconv.FormatUint(retries+1, 10)},
		{"rate", f.Rate, "rate", f.Rate},
	} {
		if row.typed != "" {
			settings = append(settings, jobfile.Setting{Typed: "--" + row.flag + " " + row.typed, Key: row.key, Value: encodeFlagValue(row.value)})
		}
	}
	if f.Timeout != "" && retries > 0 {
		settings = append(settings, jobfile.Setting{Typed: "--retries " + f.Retries, Key: "retry.timeouts", Value: "true"})
	}
	return settings, nil
}

// encodeFlagValue returns a number as it is, and anything else as text.
func encodeFlagValue(value string) string {
	if decimalRE.MatchString(value) {
		return value
	}
	return strconv.Quote(value)
}
