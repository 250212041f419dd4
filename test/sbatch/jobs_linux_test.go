// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// job is a job, or one task of an array.
type job struct {
	// id is what sbatch has printed. ownID is SLURM_JOB_ID, which differs for the tasks of an array.
	id, ownID string
	// index is empty outside an array.
	index                 string
	name, state, exitCode string
	workDir               string
}

func listActive(jobs []job) []job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j job) bool {
		return slices.Contains([]string{"COMPLETED", "FAILED", "CANCELLED", "TIMEOUT", "OUT_OF_MEMORY", "NODE_FAIL"}, j.state)
	})
}

// listSubmits returns the ids that sbatch has printed, the oldest first.
func listSubmits(jobs []job) []string {
	var ids []string
	for _, j := range jobs {
		ids = append(ids, j.id)
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	return slices.Compact(ids)
}

var scontrolField = regexp.MustCompile(`(?m)(JobId|ArrayJobId|ArrayTaskId|JobState|ExitCode|WorkDir)=(\S+)|(JobName)=(.*)$`)

// listWithScontrol is for the real Slurm, whose sacct would need a database.
func listWithScontrol(t *testing.T, s *site) []job {
	var jobs []job
	for record := range strings.SplitSeq(s.run(t, "scontrol show job"), "\n\n") {
		field := map[string]string{}
		for _, match := range scontrolField.FindAllStringSubmatch(record, -1) {
			field[match[1]+match[3]] = match[2] + match[4]
		}
		if len(field) > 0 {
			jobs = append(jobs, job{
				id: cmp.Or(field["ArrayJobId"], field["JobId"]), ownID: field["JobId"], index: field["ArrayTaskId"],
				name: field["JobName"], state: field["JobState"], exitCode: field["ExitCode"], workDir: field["WorkDir"],
			})
		}
	}
	return jobs
}

func listWithSacct(t *testing.T, s *site) []job {
	var jobs []job
	for line := range strings.Lines(s.run(t, "sacct -X -n -P -S 2020-01-01 -o JobID,JobIDRaw,JobName,State,ExitCode,WorkDir")) {
		field := strings.Split(strings.TrimSpace(line), "|")
		if len(field) != 6 {
			t.Fatalf("sacct has printed %q", line)
		}
		id, index, _ := strings.Cut(field[0], "_")
		state, _, _ := strings.Cut(field[3], " by ")
		jobs = append(jobs, job{id: id, ownID: field[1], index: index, name: field[2], state: state, exitCode: field[4], workDir: field[5]})
	}
	return jobs
}
