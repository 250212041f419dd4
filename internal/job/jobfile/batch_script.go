// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

// batchSystem is a scheduler whose scripts are recognized by their directives.
type batchSystem struct {
	name, prefix string
	directive    *lazyregexp.Regexp
	// arrays are the ways to ask for an array.
	arrays []arrayOption
}

// arrayOption is an option whose value is a list of indexes. variable holds a task's index.
type arrayOption struct {
	flags    []string
	variable string
}

var (
	slurm        = batchSystem{"Slurm", "#SBATCH", lazyregexp.New(`(?m)^#SBATCH\s`), []arrayOption{{[]string{"--array", "-a"}, "SLURM_ARRAY_TASK_ID"}}}
	batchSystems = []batchSystem{
		slurm,
		{"PBS", "#PBS", lazyregexp.New(`(?m)^#PBS\s`), []arrayOption{{[]string{"-J"}, "PBS_ARRAY_INDEX"}, {[]string{"-t"}, "PBS_ARRAYID"}}},
		{"Grid Engine", "#$", lazyregexp.New(`(?m)^#\$ +-`), []arrayOption{{[]string{"-t"}, "SGE_TASK_ID"}}},
		{"LSF", "#BSUB", lazyregexp.New(`(?m)^#BSUB\s`), []arrayOption{{[]string{"-J"}, "LSB_JOBINDEX"}}},
	}
	onSlurmRE = lazyregexp.New(`^slurm([:\s]|$)`)
)

// optionValue returns the value of an option in the directives of a script, or "". The last one counts.
// Directives end at the first command, except for Grid Engine.
func (b *batchSystem) optionValue(script string, flags ...string) (value string) {
	for line := range strings.Lines(script) {
		if text := strings.TrimSpace(line); text != "" && text[0] != '#' && b.prefix != "#$" {
			break
		}
		options, ok := strings.CutPrefix(line, b.prefix)
		if !ok {
			continue
		}
		words := sbatch.DirectiveWord.FindAllString(options, -1)
		if comment := slices.IndexFunc(words, func(w string) bool { return w[0] == '#' }); comment >= 0 {
			words = words[:comment]
		}
		for i, word := range words {
			for _, flag := range flags {
				switch rest, ok := strings.CutPrefix(word, flag); {
				case !ok:
				case rest == "" && i+1 < len(words):
					value = words[i+1]
				case strings.HasPrefix(rest, "="):
					value = rest[1:]
				case len(flag) == len("-a") && rest != "" && rest[0] >= '0' && rest[0] <= '9':
					value = rest
				}
			}
		}
	}
	return strings.Trim(value, `"'`)
}

// runFlags returns the flags of `volley run` that give the tasks of a script their indexes, each followed by
// a space. ok is false if the indexes cannot be read. on is the value of --on, or empty.
func (b *batchSystem) runFlags(script, on string) (_ string, ok bool) {
	var flags []string
	for _, option := range b.arrays {
		text := b.optionValue(script, option.flags...)
		if b.name == "LSF" { // NAME[1-10]%2
			_, text, _ = strings.Cut(strings.Replace(text, "]", "", 1), "[")
		}
		if text == "" {
			continue
		}
		text, atOnce, _ := strings.Cut(text, "%")
		indexes, ok := parseIndexList(text)
		if !ok {
			return "", false
		}
		flags = indexes.flags(option.variable, script)
		if n, err := strconv.ParseUint(atOnce, 10, 31); err == nil {
			flags = append(flags, "--set", fmt.Sprint("concurrency=", n))
		}
	}
	cpus, _ := strconv.Atoi(slurm.optionValue(script, "--cpus-per-task", "-c"))
	if cpus > 1 && !onSlurmRE.MatchString(on) { // there the script's own line counts
		if on == "" {
			cpus = min(cpus, runtime.NumCPU()) // more would not start here
		}
		flags = append(flags, "--set", fmt.Sprint("resources.cpu=", cpus))
	}
	var line strings.Builder
	if on != "" {
		line.WriteString("--on " + sharding.ShellQuote(on) + " ")
	}
	for _, flag := range flags {
		if !strings.HasSuffix(flag, "}") { // shells leave {i} alone
			flag = sharding.ShellQuote(flag)
		}
		line.WriteString(flag + " ")
	}
	return line.String(), true
}

// indexRange is first, first+step, … up to and including last, which is one of them.
type indexRange struct{ first, last, step int }

// indexList is the indexes of an array: 1-3,7,10-20:2.
type indexList []indexRange

// maxArrayIndex is the largest index that Slurm can be set up to take (slurm.conf(5), MaxArraySize).
const maxArrayIndex = 4_000_000

var indexRangeRE = lazyregexp.New(`^(\d{1,9})(?:-(\d{1,9})(?::(\d{1,9}))?)?$`)

func parseIndexList(text string) (list indexList, ok bool) {
	for part := range strings.SplitSeq(text, ",") {
		m := indexRangeRE.FindStringSubmatch(part)
		if m == nil {
			return nil, false
		}
		var r indexRange
		r.first, _ = strconv.Atoi(m[1]) // all are digits
		r.last, _ = strconv.Atoi(cmp.Or(m[2], m[1]))
		r.step, _ = strconv.Atoi(cmp.Or(m[3], "1"))
		if r.first > r.last || r.step == 0 || r.last > maxArrayIndex {
			return nil, false
		}
		r.last -= (r.last - r.first) % r.step
		list = append(list, r)
	}
	return list, true
}

// indexes returns each index once, in ascending order.
func (l indexList) indexes() (all []int) {
	var set sharding.Set
	for _, r := range l {
		for i := r.first; i <= r.last; i += r.step {
			set.Add(uint64(i))
		}
	}
	for run := range set.Ranges() {
		for i := range run.Count {
			all = append(all, int(run.First+i))
		}
	}
	return all
}

// flags returns the words that make a task for each index, which it finds in variable.
func (l indexList) flags(variable, script string) []string {
	all := l.indexes()
	first, last, step := all[0], all[len(all)-1], 1
	if last == len(all)-1 {
		return []string{"--set", fmt.Sprint("array=", len(all)), "--env", variable + "={index}"}
	}
	span := fmt.Sprintf("sweep.params.i.range=[%d, %d]", first, last+1)
	var flags []string
	switch exclude := l.exclusion(); {
	case last-first == len(all)-1:
		flags = []string{"--set", span}
	case len(l) == 1:
		step = l[0].step
		flags = []string{"--set", fmt.Sprintf("sweep.params.i.range=[%d, %d, %d]", first, last+1, step)}
	case len(all) > 20*len(l) && len(exclude) <= sharding.MaxExpression:
		flags = []string{"--set", span, "--set", "sweep.exclude=" + exclude}
	default:
		flags = []string{"--set", "sweep.params.i=" + strings.ReplaceAll(fmt.Sprint(all), " ", ", ")}
	}
	flags = append(flags, "--env", variable+"={i}")
	for _, v := range slurmArrayVariables(first, last, step) {
		if strings.Contains(script, v.GetName()) {
			flags = append(flags, "--env", v.GetName()+"="+v.GetValue())
		}
	}
	return flags
}

// exclusion is an expression that is true where i is none of the indexes.
func (l indexList) exclusion() string {
	var tests []string
	for _, r := range l {
		test := fmt.Sprintf("i >= %d and i <= %d", r.first, r.last)
		if r.step > 1 {
			test += fmt.Sprintf(" and i %% %d == %d", r.step, r.first%r.step)
		}
		tests = append(tests, test)
	}
	return "not (" + strings.Join(tests, " or ") + ")"
}
