// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/sharding"
)

// Options are options of sbatch or srun by their full names, such as "--time". A switch has the value "".
// Read adds "--shell", which sbatch lacks: the program that runs the script, whatever its first line says.
type Options = sbatch.Values

var errHeterogeneous = errors.New("heterogeneous jobs (`hetjob` or `:`) are not supported: submit each part as a job")

// ParseArgs reads the options of command, which is "sbatch" or "srun", up to the first word that is none.
func ParseArgs(command string, args []string) (options Options, rest []string, err error) {
	options = Options{}
	rest, err = parseInto(options, command, args)
	if err != nil {
		return nil, nil, err
	}
	// Arguments of a script may be anything, but srun looks for further parts behind its program.
	if at := slices.Index(rest, ":"); at == 0 || (at > 0 && command == onlySrun) {
		return nil, nil, errHeterogeneous
	}
	return options, rest, nil
}

func parseInto(options Options, command string, args []string) (rest []string, err error) {
	for len(args) > 0 && err == nil {
		switch word := args[0]; {
		case word == "--":
			return args[1:], nil
		case len(word) < 2 || word[0] != '-':
			return args, nil
		case word[1] == '-':
			args, err = parseLong(options, command, word, args[1:])
		default:
			args, err = parseLetters(options, command, word, args[1:])
		}
	}
	return args, err
}

func parseLong(options Options, command, word string, next []string) (rest []string, err error) {
	name, value, hasValue := strings.Cut(word, "=")
	o, err := findLong(command, name)
	if err != nil {
		return nil, err
	}
	if hasValue && o.value == noValue {
		return nil, fmt.Errorf("%s takes no value", o.name)
	}
	return o.store(options, value, hasValue, next)
}

// parseLetters reads a word such as -n4 or -lu.
func parseLetters(options Options, command, word string, next []string) (rest []string, err error) {
	for i := 1; i < len(word); i++ {
		at := slices.IndexFunc(optionTable, func(o option) bool { return o.letter != 0 && o.letter == word[i] && o.isOf(command) })
		if at < 0 {
			return nil, fmt.Errorf("%s has no option %q", command, "-"+string([]rune(word[i:])[:1]))
		}
		o := optionTable[at]
		if o.value != noValue {
			return o.store(options, word[i+1:], i+1 < len(word), next)
		}
		if _, err = o.store(options, "", false, next); err != nil {
			return nil, err
		}
	}
	return next, nil
}

func (o option) isOf(command string) bool { return o.command == both || o.command == command }

func (o option) refusal() error {
	return fmt.Errorf("%s is not supported, and the job would not be the same without it", o.name)
}

// store takes a required value from next if none was joined to the option.
func (o option) store(options Options, value string, hasValue bool, next []string) (rest []string, err error) {
	if o.fate == refused {
		return nil, o.refusal()
	}
	if o.value == required && !hasValue {
		if len(next) == 0 {
			return nil, fmt.Errorf("%s needs a value", o.name)
		}
		value = next[0]
		next = next[1:]
	}
	if slices.Contains(requeueOptions, o.name) {
		removeAll(options, requeueOptions)
	}
	options[o.name] = value
	return next, nil
}

// findLong returns the option with that name, or the only one that begins with it.
func findLong(command, name string) (option, error) {
	if usual, ok := otherNames[name]; ok {
		name = usual
	}
	var found option
	var all, matching []string
	for _, o := range optionTable {
		if !o.isOf(command) {
			continue
		}
		if o.name == name {
			return o, nil
		}
		all = append(all, o.name)
		if strings.HasPrefix(o.name, name) {
			found = o
			matching = append(matching, o.name)
		}
	}
	if len(matching) == 1 {
		return found, nil
	}
	if len(matching) > 1 && name != "--" {
		return option{}, fmt.Errorf("%s is ambiguous: it may be %s", name, strings.Join(matching, ", "))
	}
	if nearest := sharding.NearestWord(name, all); nearest != "" {
		return option{}, fmt.Errorf("%s has no option %q: did you mean %s?", command, name, nearest)
	}
	return option{}, fmt.Errorf("%s has no option %q", command, name)
}

// FormatOptions returns one argument for each option, in the order of their names.
func FormatOptions(options Options) []string {
	var args []string
	for _, name := range slices.Sorted(maps.Keys(options)) {
		needsValue := slices.ContainsFunc(optionTable, func(o option) bool { return o.name == name && o.value == required && o.isOf(onlySbatch) })
		if options[name] == "" && !needsValue {
			args = append(args, name)
		} else {
			args = append(args, name+"="+options[name])
		}
	}
	return args
}

// ParseOptions undoes FormatOptions.
func ParseOptions(args []string) Options {
	options := Options{}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		options[name] = value
	}
	return options
}

// ListWithoutEffect returns the sorted names of the options that change nothing. Of an option that lists
// resources, it names each one that is not counted: --gres=scratch:10.
func ListWithoutEffect(options Options) []string {
	var names []string
	for _, o := range optionTable {
		if o.fate == withoutEffect && options.HasAny(o.name) {
			names = append(names, o.name)
		}
	}
	for _, item := range splitList(options["--gres"]) {
		if !isGPU(item) && !strings.EqualFold(item, "none") {
			names = append(names, "--gres="+item)
		}
	}
	for _, item := range splitList(options["--tres-per-task"]) {
		if !isGPU(item) && !strings.HasPrefix(item, "cpu") {
			names = append(names, "--tres-per-task="+item)
		}
	}
	slices.Sort(names)
	return names
}

// ListOfSite returns the names of the options that name parts of one cluster, such as its partitions, in order.
func ListOfSite(options Options) []string {
	var names []string
	for _, o := range optionTable {
		if o.fate == ofSite && options.HasAny(o.name) {
			names = append(names, o.name)
		}
	}
	return names
}

// splitList leaves out empty items.
func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// The options of a kind replace each other.
var (
	requeueOptions = []string{"--requeue", "--no-requeue"}
	memoryOptions  = []string{"--mem", "--mem-per-cpu", "--mem-per-gpu"}
	gpuOptions     = []string{"--gpus", "--gpus-per-node", "--gpus-per-socket", "--gpus-per-task"}
	optionKinds    = [][]string{requeueOptions, memoryOptions, gpuOptions, {"--cpus-per-task", "--cpus-per-gpu"}, {"--exclusive", "--oversubscribe"}}
)

// Merge returns the options of all layers. A later one wins, also over other options of its kind: --mem replaces
// --mem-per-cpu. Sbatch's order is directives, environment, command line.
func Merge(layers ...Options) Options {
	merged := Options{}
	for _, layer := range layers {
		for _, kind := range optionKinds {
			if layer.HasAny(kind...) {
				removeAll(merged, kind)
			}
		}
		// --gres is of the kind of --gpus only as far as it lists GPUs.
		if slices.ContainsFunc(splitList(layer["--gres"]), isGPU) {
			removeAll(merged, gpuOptions)
		}
		if layer.HasAny(gpuOptions...) {
			merged["--gres"] = strings.Join(slices.DeleteFunc(splitList(merged["--gres"]), isGPU), ",")
			if merged["--gres"] == "" {
				delete(merged, "--gres")
			}
		}
		maps.Copy(merged, layer)
	}
	return merged
}

func removeAll(options Options, names []string) {
	for _, name := range names {
		delete(options, name)
	}
}
