// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// pbsDialect is for both PBS Pro and Torque.
var pbsDialect = dialect{
	options: map[string]foreignOption{
		"-A": {1, becomes("--account")},
		"-d": {1, setPBSFolder},
		"-e": {1, becomesLog("--error")},
		"-h": {0, becomes("--hold")},
		"-J": {1, setArray},
		"-j": {1, oneOf(map[string]rule{"oe": joinsInto("--output"), "eo": joinsInto("--error"), "n": joinsInto("")})},
		"-l": {1, listOf(pbsResources)},
		"-m": {1, oneOf(map[string]rule{"n": isDefault})},
		"-N": {1, becomes("--job-name")},
		"-o": {1, becomesLog("--output")},
		"-P": {1, setProject},
		"-q": {1, becomesFirst("--partition")},
		"-r": {1, oneOf(map[string]rule{"y": isDefault, "n": becomes("--no-requeue")})},
		"-S": {1, becomesFirst("--shell")},
		"-t": {1, setTorqueArray},
		"-V": {0, addExports},
		"-v": {1, addExports},
		"-W": {1, addPBSAttributes},
		"-w": {1, setPBSFolder},
	},
	joinedOption: lazyregexp.New(`^-[A-Za-z].`),
	placeholders: newPlaceholders([]string{"^array_index^", "%a"},
		"PBS_JOBID", "%j", "PBS_JOBNAME", "%x", "PBS_ARRAYID", "%a", "PBS_ARRAY_INDEX", "%a", "PBS_O_WORKDIR", ".", "USER", "%u"),
	finish: finishPBS,
}

var pbsResources = map[string]rule{
	"gpus":     becomesCount("--gpus-per-node", 0),
	"mem":      raisesJobMemory(1),
	"ncpus":    becomesCount("--mincpus", 1),
	"ngpus":    becomesCount("--gpus", 0),
	"nodes":    setTorqueNodes,
	"place":    setPBSPlacement,
	"pmem":     raisesSlotMemory(1),
	"procs":    becomesCount("--ntasks", 1),
	"pvmem":    raisesSlotMemory(1),
	"select":   setPBSChunks,
	"vmem":     raisesJobMemory(1),
	"walltime": setWalltime,
	"wd":       isDefault,
}

// pbsNodeResources follow the count in select= and nodes=. finishPBS divides --mincpus among the ranks.
var pbsNodeResources = map[string]rule{
	"gpus":       becomesCount("--gpus-per-node", 0),
	"mem":        setPBSNodeMemory,
	"mpiprocs":   becomesCount("--ntasks-per-node", 1),
	"ncpus":      becomesCount("--mincpus", 1),
	"ngpus":      becomesCount("--gpus-per-node", 0),
	"ompthreads": func(t *translation, threads string) error { return addExports(t, "OMP_NUM_THREADS="+threads) },
	"ppn":        becomesCount("--ntasks-per-node", 1),
}

// pbsJobID matches 17, 17.server, 17[] and 17[3].server.
var pbsJobID = lazyregexp.New(`^(\d+)(?:\[(\d*)\])?(?:[.@].*)?$`)

func setTorqueArray(t *translation, indexes string) error {
	t.isTorqueArray = true
	return setArray(t, indexes)
}

func setPBSFolder(t *translation, path string) error {
	return becomesPath("--chdir")(t, strings.NewReplacer("$PBS_O_WORKDIR", ".", "${PBS_O_WORKDIR}", ".").Replace(path))
}

// setPBSChunks reads [COUNT:]NAME=VALUE:..., and gives each chunk a node.
func setPBSChunks(t *translation, chunks string) error {
	if first, _, _ := strings.Cut(chunks, ":"); strings.Contains(first, "=") {
		chunks = "1:" + chunks
	}
	return setTorqueNodes(t, chunks)
}

// setTorqueNodes reads COUNT:NAME=VALUE:..., where a host's name may stand for the count 1.
func setTorqueNodes(t *translation, nodes string) error {
	if strings.Contains(nodes, "+") { // nodes of several kinds
		return errNoTranslation
	}
	items := strings.Split(nodes, ":")
	if _, rest := cutDigits(items[0]); rest != "" {
		items = slices.Insert(items, 0, "1")
	}
	return cmp.Or(becomesCount("--nodes", 1)(t, items[0]), t.translateItems(pbsNodeResources, items[1:]))
}

func setPBSNodeMemory(t *translation, text string) error {
	mebibytes, err := parseAmount(text, 1)
	t.Options["--mem"] = fmt.Sprint(mebibytes, "M")
	return err
}

func setPBSPlacement(t *translation, placement string) error {
	for item := range strings.SplitSeq(placement, ":") {
		switch item {
		case "excl", "exclhost":
			t.Options["--exclusive"] = ""
		case "free", "scatter", "vscatter", "shared":
		default:
			t.leaveOut("place=" + item)
		}
	}
	return nil
}

// addPBSAttributes reads NAME=VALUE,..., where the value of depend has commas too.
func addPBSAttributes(t *translation, list string) error {
	var items []string
	for _, item := range splitList(list) {
		isDependency := strings.HasPrefix(item, "after") || strings.HasPrefix(item, "before")
		if isDependency {
			item = "depend=" + item
		}
		items = append(items, item)
	}
	return t.translateItems(map[string]rule{"depend": addPBSDependency, "max_run_subjobs": setAtOnce}, items)
}

func addPBSDependency(t *translation, dependency string) error {
	parts := strings.Split(dependency, ":")
	parts[0] = strings.TrimSuffix(parts[0], "array")
	if _, ok := dependencyTypes[parts[0]]; !ok || len(parts) == 1 {
		return errNoTranslation
	}
	for i := 1; i < len(parts); i++ {
		match := pbsJobID.FindStringSubmatch(parts[i])
		if match == nil {
			return errNoTranslation
		}
		parts[i] = strings.TrimSuffix(match[1]+"_"+match[2], "_")
	}
	t.addToList("--dependency", strings.Join(parts, ":"))
	return nil
}

func finishPBS(t *translation) {
	if t.Options.HasAny("--mincpus") && !t.Options.HasAny("--ntasks") {
		t.Options["--cpus-per-task"] = fmt.Sprint(max(t.count("--mincpus")/t.count("--ntasks-per-node"), 1))
		delete(t.Options, "--mincpus")
	}
	t.setMemory(t.count("--nodes"))
	if !t.isTorqueArray {
		setNumberedLogs(t)
		return
	}
	t.setLogs("%x.o%A", "%x.e%A")
	for _, name := range []string{"--output", "--error"} {
		if path := t.Options[name]; path != "" && path != "/dev/null" {
			t.Options[name] += "-%a"
		}
	}
}

// setNumberedLogs gives the logs the names of PBS Pro and Grid Engine, such as NAME.o17 and NAME.e17.
func setNumberedLogs(t *translation) {
	output := DefaultOutput(t.Scheduler, t.isArray())
	t.setLogs(output, strings.Replace(output, ".o", ".e", 1))
}
