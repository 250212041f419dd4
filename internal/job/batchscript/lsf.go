// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"errors"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// lsfMemoryUnit is the bytes of an amount without a unit. A site may set another.
const lsfMemoryUnit = 1 << 20

var lsfDialect = dialect{
	options: map[string]foreignOption{
		"-cwd":    {1, becomesPath("--chdir")},
		"-e":      {1, becomesLSFLog("--error", "append")},
		"-env":    {1, oneOf(map[string]rule{"all": addExports})},
		"-eo":     {1, becomesLSFLog("--error", "truncate")},
		"-gpu":    {1, setLSFGPUs},
		"-H":      {0, becomes("--hold")},
		"-i":      {1, becomesLog("--input")},
		"-J":      {1, setLSFName},
		"-M":      {1, raisesJobMemory(lsfMemoryUnit)},
		"-n":      {1, setLSFSlots},
		"-nnodes": {1, becomesCount("--nodes", 1)},
		"-o":      {1, becomesLSFLog("--output", "append")},
		"-oo":     {1, becomesLSFLog("--output", "truncate")},
		"-P":      {1, setProject},
		"-q":      {1, becomesFirst("--partition")},
		"-R":      {1, addLSFRequirements},
		"-r":      {0, isDefault},
		"-rn":     {0, becomes("--no-requeue")},
		"-W":      {1, setLSFRunLimit},
		"-w":      {1, addLSFDependencies},
		"-x":      {0, becomes("--exclusive")},
	},
	// A word of letters alone is another option, such as -ext.
	joinedOption: lazyregexp.New(`^-[A-Za-z]\w*[^A-Za-z_]`),
	placeholders: newPlaceholders([]string{"%J", "%A", "%I", "%a"}),
	finish:       finishLSF,
}

// lsfSections are those of -R, such as span[hosts=1].
var lsfSections = map[string]map[string]rule{
	"rusage": {
		"mem":            setLSFMemory,
		"ngpus_excl_p":   becomesCount("--gpus-per-node", 0),
		"ngpus_physical": becomesCount("--gpus-per-node", 0),
	},
	"span": {
		"hosts": oneOf(map[string]rule{"1": putOnOneHost, "-1": isDefault}),
		"ptile": setLSFTile,
	},
}

var (
	lsfSection   = lazyregexp.New(`(\w+)\s*\[([^\]]*)\]|\S+`)
	lsfCores     = lazyregexp.New(`^affinity\[(?:core|thread)\((\d+)\)\]$`)
	lsfArrayName = lazyregexp.New(`^([^\[]*)\[([^\]]*)\](%.*)?$`)
	lsfCondition = lazyregexp.New(`^(?:(\w+)\()?(\d+)(?:\[(\d+|\*)\])?\)?$`)

	lsfConditions = map[string]string{"": "afterok", "done": "afterok", "ended": "afterany", "exit": "afternotok", "started": "after"}
)

// becomesLSFLog lets the mode of the output win, because sbatch has one for both logs.
func becomesLSFLog(name, mode string) rule {
	return func(t *translation, path string) error {
		err := becomesLog(name)(t, path)
		if err == nil && (name == "--output" || !t.Options.HasAny("--open-mode")) {
			t.Options["--open-mode"] = mode
		}
		return err
	}
}

// setLSFName reads NAME or NAME[INDEXES][%LIMIT].
func setLSFName(t *translation, name string) error {
	match := lsfArrayName.FindStringSubmatch(name)
	if match == nil {
		t.Options["--job-name"] = name
		return nil
	}
	if match[1] != "" {
		t.Options["--job-name"] = match[1]
	}
	return setArray(t, strings.ReplaceAll(match[2], " ", "")+match[3])
}

// setLSFSlots reads LEAST[,MOST].
func setLSFSlots(t *translation, slots string) error {
	least, _, _ := strings.Cut(slots, ",")
	return becomesCount("--ntasks", 1)(t, least)
}

// setLSFRunLimit reads [HOURS:]MINUTES[/HOST].
func setLSFRunLimit(t *translation, limit string) error {
	limit, _, _ = strings.Cut(limit, "/")
	if limit == "" || strings.Count(limit, ":") > 1 {
		return errors.New("want MINUTES or HOURS:MINUTES")
	}
	return setWalltime(t, limit+":00")
}

// setLSFGPUs reads num=2:mode=shared, or - for one GPU.
func setLSFGPUs(t *translation, value string) error {
	t.Options["--gpus-per-node"] = "1"
	return t.translateItems(map[string]rule{"-": isDefault, "": isDefault, "num": setLSFGPUCount}, strings.Split(value, ":"))
}

func setLSFGPUCount(t *translation, value string) error {
	count, per, _ := strings.Cut(value, "/")
	if per == "task" {
		delete(t.Options, "--gpus-per-node")
		return becomesCount("--gpus-per-task", 0)(t, count)
	}
	return becomesCount("--gpus-per-node", 0)(t, count)
}

func addLSFRequirements(t *translation, text string) error {
	for _, match := range lsfSection.FindAllStringSubmatch(text, -1) {
		var err error
		if rules, ok := lsfSections[match[1]]; ok {
			err = t.translateItems(rules, splitList(strings.NewReplacer(":", ",", " ", "").Replace(match[2])))
		} else if cores := lsfCores.FindStringSubmatch(match[0]); cores != nil {
			err = becomesCount("--cpus-per-task", 1)(t, cores[1])
		} else {
			t.leaveOut(match[0])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// setLSFMemory reads AMOUNT[/job|/host|/task]. Sites differ in what an amount alone is for, so it gets the larger meaning.
func setLSFMemory(t *translation, value string) error {
	text, per, _ := strings.Cut(value, "/")
	if per == "job" || per == "host" {
		return raisesJobMemory(lsfMemoryUnit)(t, text)
	}
	return raisesSlotMemory(lsfMemoryUnit)(t, text)
}

func putOnOneHost(t *translation, _ string) error {
	t.isOnOneHost = true
	return nil
}

func setLSFTile(t *translation, slots string) error {
	if _, err := parseCount(slots); err != nil { // such as '!', all that a host has
		return errNoTranslation
	}
	t.Options["--ntasks-per-node"] = slots
	return nil
}

// addLSFDependencies reads conditions on job ids that are joined by &&, such as done(17) && ended(18).
func addLSFDependencies(t *translation, expression string) error {
	var dependencies []string
	for condition := range strings.SplitSeq(strings.ReplaceAll(expression, " ", ""), "&&") {
		match := lsfCondition.FindStringSubmatch(condition)
		if match == nil || lsfConditions[match[1]] == "" {
			return errNoTranslation
		}
		kind := lsfConditions[match[1]]
		switch {
		case match[3] != "*":
			dependencies = append(dependencies, kind+":"+strings.TrimSuffix(match[2]+"_"+match[3], "_"))
		case kind == "afterok":
			dependencies = append(dependencies, "aftercorr:"+match[2])
		default:
			return errNoTranslation
		}
	}
	t.addToList("--dependency", dependencies...)
	return nil
}

func finishLSF(t *translation) {
	if t.jobMemory > 0 { // -M limits what a job has on each host
		t.jobMemory = max(t.jobMemory, t.slotMemory)
	}
	t.slotMemory = divideUp(t.slotMemory, t.count("--cpus-per-task")) // affinity gives a slot several CPUs
	t.setMemory(1)

	isForThreads := t.isOnOneHost && !t.Options.HasAny("--cpus-per-task", "--gpus-per-task")
	if isForThreads && t.Options.HasAny("--ntasks") {
		t.Options["--cpus-per-task"] = t.Options["--ntasks"]
		removeAll(t.Options, []string{"--ntasks", "--ntasks-per-node"})
	}
	if !t.Options.HasAny("--ntasks", "--nodes") { // a job has one slot, however many a host may take
		delete(t.Options, "--ntasks-per-node")
	}

	if !t.Options.HasAny("--error") {
		t.joinInto = "--output"
	}
	output := DefaultOutput(lsf, t.isArray())
	t.setLogs(output, strings.Replace(output, ".out", ".err", 1))
}
