// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"
)

func TestMultiNodePitfalls(t *testing.T) {
	t.Parallel()
	const two, twice = "multiNode: {nodes: 2, ranksPerNode: 2}\n", "the whole MPI job runs 2 times"
	o := Options{Getenv: func(string) (string, bool) { return "1", true }}
	for job, want := range map[string]string{
		two + "run: mpirun -n 4 printenv $RANK": twice,
		two + "command: [mpiexec, hostname]":    twice,
		"multiNode: {nodes: 2, ranksPerNode: 2, groups: [{nodes: '0', run: mpirun a}, {nodes: '1', hostOnly: true}]}": twice,
		two + "run: if [ $LOCAL_RANK = 0 ]; then mpirun a; fi":                                                        "",
		two + "run: 'true # no mpirun here'":                                                                          "",
		two + "run: which mpirun; mpirun --version":                                                                   "",
		"multiNode: {nodes: 2}\nrun: mpirun a":                                                                        "",
		two + "run: env\nenv: {MASTER_PORT: 29517}":                                                                   "MASTER_PORT has no effect",
		two + "run: env\npassEnv: [MASTER_ADDR]":                                                                      "MASTER_ADDR has no effect",
		"run: env\nmultiNode: {nodes: 2, groups: [{nodes: '1', env: {RANK: 0}}]}":                                     "RANK has no effect",
		"run: env\nenv: {MASTER_PORT: 29517}":                                                                         "",
	} {
		l := loadIn(t, t.TempDir(), job, o)
		if len(l.Warnings) != min(1, len(want)) || (want != "" && !strings.Contains(l.Warnings[0].Text, want)) {
			t.Errorf("%s: warnings %v, want %q", job, l.Warnings, want)
		}
	}
}
