// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// firstSlurmJobID makes Slurm's ids unlike any other number in a file. Volley's ids count from 1, so the comparison
// writes them into Slurm's files, and not the other way round.
const firstSlurmJobID = 770001

// hostPattern has the addresses too. Volley names a node by its address if the node's own name leads to loopback, and
// the second node on a laptop is 127.0.0.2.
const hostPattern = `\b(n[12]|login|laptop|10\.213\.0\.\d+|127\.0\.0\.\d)\b`

var (
	number   = regexp.MustCompile(`\d+`)
	nodeName = regexp.MustCompile(`\bn[12]\b`)
	hostName = regexp.MustCompile(hostPattern)
	hostList = regexp.MustCompile(`\bn\[1-2\]|` + hostPattern + "," + hostPattern)
	// lateSignalLine is in a log by chance. Slurm sends several signals for one, and complains if the script has
	// ended between them.
	lateSignalLine = regexp.MustCompile(`(?m)^slurmstepd\S*: error: .*No such process\n`)
)

// outcome is what an example has left.
type outcome struct {
	jobs []job
	// files has the text by the path below the example's folder.
	files map[string]string
}

// listStates returns a sorted line for each job and task.
func (o outcome) listStates() []string {
	submits := listSubmits(o.jobs)
	var lines []string
	for _, j := range o.jobs {
		lines = append(lines, fmt.Sprintf("submit %d, index %q, name %q: %s %s", slices.Index(submits, j.id)+1, j.index, j.name, j.state, j.exitCode))
	}
	slices.Sort(lines)
	return lines
}

func (o outcome) listEndStates() []string {
	states := map[string]bool{}
	for _, j := range o.jobs {
		states[j.state] = true
	}
	return slices.Sorted(maps.Keys(states))
}

// countNodes returns how many different nodes the files name.
func (o outcome) countNodes() int {
	nodes := map[string]bool{}
	for _, text := range o.files {
		for _, name := range nodeName.FindAllString(text, -1) {
			nodes[name] = true
		}
	}
	return len(nodes)
}

// matchJobIDs returns the replacements that give the same jobs the same ids in the files of Slurm and of Volley.
func matchJobIDs(slurm, volley []job) (inSlurm, inVolley map[string]string) {
	inSlurm = map[string]string{}
	inVolley = map[string]string{}
	slurmSubmits := listSubmits(slurm)
	volleySubmits := listSubmits(volley)
	for _, theirs := range slurm {
		for _, ours := range volley {
			isSameSubmit := slices.Index(slurmSubmits, theirs.id) == slices.Index(volleySubmits, ours.id)
			if !isSameSubmit || theirs.index != ours.index {
				continue
			}
			inSlurm[theirs.id] = ours.id
			if theirs.ownID == theirs.id { // one task of an array has the id of the array
				inVolley[ours.ownID] = ours.id
			} else {
				inSlurm[theirs.ownID] = ours.ownID
			}
		}
	}
	return inSlurm, inVolley
}

// comparableFiles returns the files with other job ids, and without the names of hosts.
func (o outcome) comparableFiles(jobIDs map[string]string) map[string]string {
	replace := func(text string) string {
		text = lateSignalLine.ReplaceAllString(text, "")
		text = number.ReplaceAllStringFunc(text, func(digits string) string {
			if id, ok := jobIDs[digits]; ok {
				return id
			}
			return digits
		})
		return hostName.ReplaceAllString(hostList.ReplaceAllString(text, "HOSTS"), "HOST")
	}
	files := map[string]string{}
	for path, text := range o.files {
		if !strings.Contains(path, "__pycache__") { // it has the time of a file
			files[replace(path)] = replace(text)
		}
	}
	return files
}
