// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"cmp"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var gridEngineDialect = dialect{
	options: map[string]foreignOption{
		"-A":           {1, becomes("--account")},
		"-b":           {1, yesOrNo(nil, isDefault)},
		"-cwd":         {0, isDefault},
		"-e":           {1, becomesLog("--error")},
		"-h":           {0, becomes("--hold")},
		"-hard":        {0, isDefault},
		"-hold_jid":    {1, holdsFor("afterany")},
		"-hold_jid_ad": {1, holdsFor("aftercorr")},
		"-i":           {1, becomesLog("--input")},
		"-j":           {1, yesOrNo(joinsInto("--output"), joinsInto(""))},
		"-l":           {1, listOf(gridEngineResources)},
		"-m":           {1, oneOf(map[string]rule{"n": isDefault})},
		"-N":           {1, becomes("--job-name")},
		"-o":           {1, becomesLog("--output")},
		"-P":           {1, setProject},
		"-pe":          {2, setParallelEnvironment},
		"-q":           {1, becomesFirst("--partition")},
		"-r":           {1, yesOrNo(isDefault, becomes("--no-requeue"))},
		"-S":           {1, becomesFirst("--shell")},
		"-t":           {1, setArray},
		"-tc":          {1, setAtOnce},
		"-V":           {0, addExports},
		"-v":           {1, addExports},
		"-wd":          {1, becomesPath("--chdir")},
	},
	placeholders: newPlaceholders(nil, "JOB_ID", "%A", "JOB_NAME", "%x", "TASK_ID", "%a", "SGE_TASK_ID", "%a", "HOSTNAME", "%N", "USER", "%u"),
	finish: func(t *translation) {
		t.setMemory(1)
		setNumberedLogs(t)
		t.Options["--open-mode"] = "append"
	},
}

// gridEngineResources has the names that sites commonly define. Memory counts for each slot.
var gridEngineResources = map[string]rule{
	"excl":         setGridEngineExclusive,
	"exclusive":    setGridEngineExclusive,
	"gpu":          setGridEngineGPUs,
	"gpu_card":     setGridEngineGPUs,
	"gpus":         setGridEngineGPUs,
	"h_data":       raisesSlotMemory(1),
	"h_rss":        raisesSlotMemory(1),
	"h_rt":         setWalltime,
	"h_vmem":       raisesSlotMemory(1),
	"m_mem_free":   raisesSlotMemory(1),
	"mem":          raisesSlotMemory(1),
	"mem_free":     raisesSlotMemory(1),
	"mem_per_core": raisesSlotMemory(1),
	"mf":           raisesSlotMemory(1),
	"ngpus":        setGridEngineGPUs,
	"rmem":         raisesSlotMemory(1),
	"s_vmem":       raisesSlotMemory(1),
	"tmem":         raisesSlotMemory(1),
	"vf":           raisesSlotMemory(1),
	"virtual_free": raisesSlotMemory(1),
}

// rankEnvironment matches the names of parallel environments whose slots are for processes, and not for threads.
var rankEnvironment = lazyregexp.New(`(?i)mpi|mvapich|orte|^dc|distrib`)

// yesOrNo has no translation for yes if that is nil.
func yesOrNo(yes, no rule) rule {
	rules := map[string]rule{"n": no, "no": no}
	if yes != nil {
		rules["y"] = yes
		rules["yes"] = yes
	}
	return oneOf(rules)
}

func setGridEngineExclusive(t *translation, value string) error {
	on := becomes("--exclusive")
	return oneOf(map[string]rule{"": on, "1": on, "true": on, "0": isDefault, "false": isDefault})(t, value)
}

// setGridEngineGPUs takes a count, or a truth value as some sites have it.
func setGridEngineGPUs(t *translation, value string) error {
	count := cmp.Or(map[string]string{"": "1", "true": "1", "false": "0"}[strings.ToLower(value)], value)
	if _, rest := cutDigits(count); rest != "" {
		return errNoTranslation
	}
	return becomesCount("--gpus-per-node", 0)(t, count)
}

// setParallelEnvironment reads NAME SLOTS, and takes the least of a range.
func setParallelEnvironment(t *translation, value string) error {
	name, slots, _ := strings.Cut(value, " ")
	least, _, _ := strings.Cut(slots, "-")
	removeAll(t.Options, []string{"--ntasks", "--cpus-per-task"})
	if rankEnvironment.MatchString(name) {
		return becomesCount("--ntasks", 1)(t, cmp.Or(least, "1"))
	}
	return becomesCount("--cpus-per-task", 1)(t, cmp.Or(least, "1"))
}

// holdsFor translates the ids in a list of jobs. Sbatch cannot wait for a name.
func holdsFor(kind string) rule {
	return func(t *translation, jobs string) error {
		for _, job := range splitList(jobs) {
			if checkJobID(job) == nil {
				t.addToList("--dependency", kind+":"+job)
			} else {
				t.leaveOut(job)
			}
		}
		return nil
	}
}
