// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"cmp"
	"fmt"
	"strings"
)

// variables are NAME=VALUE.
type variables []string

func (v *variables) set(value any, names ...string) {
	for _, name := range names {
		*v = append(*v, fmt.Sprint(name, "=", value))
	}
}

// SchedulerVariables returns, as NAME=VALUE, what PBS, Grid Engine or LSF sets for a script. It is nil for Slurm.
func SchedulerVariables(scheduler string, r Request, t Task) []string {
	switch scheduler {
	case pbs:
		return pbsVariables(r, t)
	case gridEngine:
		return gridEngineVariables(r, t)
	case lsf:
		return lsfVariables(r, t)
	}
	return nil
}

// pbsVariables has those of both PBS Pro and Torque.
func pbsVariables(r Request, t Task) (v variables) {
	if t.IsArray {
		v.set(fmt.Sprintf("%s[%d]", t.wholeJobID(), t.Index), "PBS_JOBID")
		v.set(t.wholeJobID()+"[]", "PBS_ARRAY_ID")
		v.set(t.Index, "PBS_ARRAY_INDEX", "PBS_ARRAYID")
	} else {
		v.set(t.JobID, "PBS_JOBID")
	}
	v.set("PBS_BATCH", "PBS_ENVIRONMENT")
	v.set(t.Name, "PBS_JOBNAME")
	v.set(t.SubmitDir, "PBS_O_WORKDIR")
	v.set(t.SubmitHost, "PBS_O_HOST")
	v.set(t.User, "PBS_O_LOGNAME")
	v.set(t.Queue, "PBS_QUEUE", "PBS_O_QUEUE")
	v.set(t.NodeFile, "PBS_NODEFILE")
	v.set(t.NodeIndex, "PBS_NODENUM")
	v.set(r.Nodes, "PBS_NUM_NODES")
	v.set(r.RanksPerNode*r.CPUsPerRank, "NCPUS", "PBS_NUM_PPN")
	v.set(r.Ranks*r.CPUsPerRank, "PBS_NP")
	if r.Time > 0 {
		v.set(int64(r.Time.Seconds()), "PBS_WALLTIME")
	}
	return v
}

func gridEngineVariables(r Request, t Task) (v variables) {
	if t.IsArray {
		v.set(t.Index, "SGE_TASK_ID")
		v.set(t.FirstIndex, "SGE_TASK_FIRST")
		v.set(t.LastIndex, "SGE_TASK_LAST")
		v.set(cmp.Or(t.IndexStep, 1), "SGE_TASK_STEPSIZE")
	} else {
		v.set("undefined", "SGE_TASK_ID", "SGE_TASK_FIRST", "SGE_TASK_LAST", "SGE_TASK_STEPSIZE")
	}
	v.set("BATCH", "ENVIRONMENT")
	v.set(t.wholeJobID(), "JOB_ID")
	v.set(t.Name, "JOB_NAME", "REQUEST")
	v.set(t.SubmitDir, "SGE_O_WORKDIR", "SGE_CWD_PATH")
	v.set(t.SubmitHost, "SGE_O_HOST")
	v.set(t.User, "SGE_O_LOGNAME")
	v.set(t.Queue, "QUEUE")
	v.set(r.Nodes, "NHOSTS")
	v.set(1, "NQUEUES")
	v.set(r.Ranks*r.CPUsPerRank, "NSLOTS")
	return v
}

func lsfVariables(r Request, t Task) (v variables) {
	if t.IsArray {
		v.set(t.Index, "LSB_JOBINDEX")
		v.set(t.LastIndex, "LSB_JOBINDEX_END")
		v.set(cmp.Or(t.IndexStep, 1), "LSB_JOBINDEX_STEP")
		v.set(fmt.Sprintf("%s[%d]", t.Name, t.Index), "LSB_JOBNAME")
		v.set(fmt.Sprintf("%s[%d]", t.wholeJobID(), t.Index), "LSB_BATCH_JID")
	} else {
		v.set(0, "LSB_JOBINDEX")
		v.set(t.Name, "LSB_JOBNAME")
		v.set(t.JobID, "LSB_BATCH_JID")
	}
	v.set(t.wholeJobID(), "LSB_JOBID")
	v.set(t.SubmitDir, "LS_SUBCWD")
	v.set(t.SubmitHost, "LSB_SUB_HOST")
	v.set(t.Queue, "LSB_QUEUE")
	v.set(t.NodeFile, "LSB_DJOB_HOSTFILE")
	slots := r.Ranks * r.CPUsPerRank
	v.set(slots, "LSB_DJOB_NUMPROC", "LSB_MAX_NUM_PROCESSORS")
	if r.Nodes == 1 { // a task does not know the names of other nodes
		v.set(fmt.Sprint(t.Node, " ", slots), "LSB_MCPU_HOSTS")
		if slots*(len(t.Node)+1) <= maxHostsBytes {
			v.set(strings.TrimSpace(strings.Repeat(t.Node+" ", slots)), "LSB_HOSTS")
		}
	}
	return v
}

// maxHostsBytes is the length above which LSF, too, leaves LSB_HOSTS unset.
const maxHostsBytes = 4096
