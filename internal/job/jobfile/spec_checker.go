// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"math"
	"strings"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/resumeargs"
	"github.com/volley-batch/volley/internal/job/stoprule"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// specChecker checks the rules that span several keys, after each key has
// been decoded into spec.
type specChecker struct {
	*report
	root *node
	spec *volleyv1.JobSpec
	// hasUnknownKeys suppresses errors about missing keys: see decoder.
	hasUnknownKeys bool
}

// check reports keys that exclude or require each other.
func (c *specChecker) check() {
	checkOneProgram(c.report, c.root, "")
	c.checkVariablesUnique("env", "passEnv", "secrets")
	c.checkCheckpoint()
	c.checkPatternAndStop()
	checkScore(c.report, c.spec, c.root)
	c.checkServe()
	if c.root.entry("run") == nil && c.root.entry("command") == nil && c.root.entry("multiNode") == nil && c.root.entry("image") == nil && !c.hasUnknownKeys {
		c.errorf(c.root, "", "add `command: [program, argument, …]` or `run: a shell line`", "the job file has neither command nor run")
	}
	var first *entry
	for i, e := range c.root.entries {
		switch e.key.text {
		case "sweep", "map", "array", "multiNode":
			if e.key.text == "multiNode" && c.root.entry("sweep") != nil {
				continue // each point is a multi-node job
			}
			if first != nil {
				c.errorf(e.key, e.key.text, "keep one of them", "%s and %s are mutually exclusive", first.key.text, e.key.text)
			}
			first = &c.root.entries[i]
		}
	}
	array := first != nil && first.key.text != "multiNode"
	if !array {
		c.checkNotArray(first != nil)
	}
	if n := c.root.get("multiNode"); n != nil && (!array || first.key.text == "sweep") {
		c.checkKeysOfRanks()
		c.checkMultiNode(n)
	}
}

// checkOneProgram reports a mapping that has both run and command.
func checkOneProgram(r *report, n *node, path string) {
	run, command := n.entry("run"), n.entry("command")
	if run == nil || command == nil {
		return
	}
	second := run
	if command.key.line > run.key.line || command.key.line == run.key.line && command.key.col > run.key.col {
		second = command
	}
	r.errorf(second.key, keyPath(path, second.key.text), "keep one of them", "command and run are mutually exclusive")
}

// checkVariablesUnique reports a variable that is defined twice under the given
// keys.
func (c *specChecker) checkVariablesUnique(keys ...string) {
	seen := map[string]string{}
	for _, key := range keys {
		v := c.root.get(key)
		names := listItems(v)
		if v != nil && v.kind == kindMap {
			for _, e := range v.entries {
				names = append(names, e.key)
			}
		}
		for i, n := range names {
			if !n.isScalar() {
				continue
			}
			if first := seen[n.text]; first != "" {
				c.errorf(n, indexPath(key, i), "remove one of them", "%s is already defined in %s", clip(n.text, 60), first)
				continue
			}
			seen[n.text] = key
		}
	}
}

func (c *specChecker) checkPatternAndStop() {
	if err := metrichistory.CheckPattern(c.spec); err != nil {
		key := "pattern"
		if metrichistory.ReadsByName(c.spec.GetMetric()) {
			key = "printed"
		}
		c.errorf(c.root.get("metric").get(key), "metric."+key, "", "%v", err)
	}
	if err := stoprule.Check(c.spec); err != nil && c.spec.GetStop().GetMethod() != 0 { // an unknown rule has its error
		c.errorf(c.root.entry("stop").key, "stop", "", "%v", err)
	}
}

// checkResume checks the keys of `checkpoint` for programs that know nothing of Volley, and sets the `ranks` that they imply.
func (c *specChecker) checkResume(n *node) {
	spec := c.spec.GetCheckpoint()
	if err := resumeargs.Check(c.spec); err != nil {
		c.errorf(n.get("resumeArgs"), "checkpoint.resumeArgs", "", "checkpoint.resumeArgs: %v", err)
	}
	if spec.GetWithoutOutputs() && spec.GetWholeDir() {
		c.errorf(n.get("outputs"), "checkpoint.outputs", "name the folder of the program's state in `dir`", "checkpoint.outputs cannot be false with `dir: .`, which saves all files")
	}
	if e := n.entry("resumeIf"); e != nil && n.entry("resumeArgs") == nil {
		c.errorf(e.key, "checkpoint.resumeIf", "add `resumeArgs: [--resume]`", "checkpoint.resumeIf has no effect without checkpoint.resumeArgs")
	}
	if c.spec.GetMultiNode().GetShareFiles() {
		return
	}
	if c.spec.GetMultiNode() == nil || !spec.GetWholeDir() && len(spec.GetResumeArgs()) == 0 {
		return
	}
	if r := n.get("ranks"); r != nil && !spec.GetRank0Saves() {
		c.errorf(r, "checkpoint.ranks", "remove it", "with checkpoint.resumeArgs or `dir: .`, rank 0 saves for all ranks")
	}
	spec.Rank0Saves = true
}

// checkCheckpoint checks `checkpoint` against the other keys of the file.
func (c *specChecker) checkCheckpoint() {
	ckpt := c.root.entry("checkpoint")
	if ckpt == nil {
		return
	}
	if c.root.get("workdir") != nil {
		c.errorf(ckpt.key, "checkpoint", "remove `workdir:`", "checkpoint cannot be used with workdir: each task needs its own working directory")
	}
	c.checkResume(ckpt.val)
	if r := ckpt.val.get("ranks"); r != nil {
		switch m := c.spec.GetMultiNode(); {
		case m == nil:
			c.errorf(r, "checkpoint.ranks", "remove it", "checkpoint.ranks applies only to multi-node jobs")
		case m.GetShareFiles():
			c.errorf(r, "checkpoint.ranks", "remove it", "checkpoint.ranks does not apply with multiNode.shareFiles: a checkpoint has the files of all ranks")
		case c.spec.GetCheckpoint().GetOwnRanks() && sharding.MinNodes(m) != m.GetNodes():
			c.errorf(r, "checkpoint.ranks", "use a fixed number of nodes, or `ranks: all`", "`ranks: own` needs a fixed number of nodes: a smaller attempt would lose the checkpoints of the missing ranks")
		}
	}
	if b := ckpt.val.get("keep").get("best"); b != nil && c.root.get("metric") == nil {
		c.errorf(b, "checkpoint.keep.best", "add `metric: {name: val_loss, goal: min}`", "checkpoint.keep.best needs a metric to rank checkpoints by")
	}
	mode := ckpt.val.get("mode")
	if e := ckpt.val.entry("hook"); e != nil && mode == nil && ckpt.val.entry("signal") != nil {
		c.errorf(e.key, "checkpoint.hook", "keep one of them", "checkpoint.signal and checkpoint.hook are mutually exclusive")
	}
	for _, key := range []string{"signal", "hook"} {
		switch e := ckpt.val.entry(key); {
		case e != nil && mode != nil && !strings.EqualFold(mode.text, key):
			c.errorf(e.key, "checkpoint."+key, "write `mode: "+key+"`", "checkpoint.%s has no effect with `mode: %s`", key, mode.text)
		case e == nil && key == "hook" && mode != nil && strings.EqualFold(mode.text, key):
			c.errorf(mode, "checkpoint.mode", "add `hook: ./save`, a command that writes the directory", "checkpoint.mode is hook, but checkpoint.hook is not set")
		}
	}
}

// checkServe checks `map.serve` against the keys that need a process for each task.
func (c *specChecker) checkServe() {
	if !c.spec.GetSpace().GetMap().GetServe() {
		return
	}
	if e := c.root.entry("checkpoint"); e != nil {
		c.errorf(e.key, "checkpoint", "remove it: each finished record is kept anyway", "checkpoint cannot be used with map.serve: it belongs to one task, and a warm program works for many")
	}
	if e := c.root.entry("rate"); e != nil && c.spec.GetStartRate() != nil {
		c.errorf(e.key, "rate", "limit each request instead: make a limit with `volley limit create`, and name it for the host in proxy",
			"rate cannot be used with map.serve: a warm program starts once for many records")
	}
	if e := c.root.entry("limits"); e != nil && len(c.spec.GetLimits()) > 0 {
		c.errorf(e.key, "limits", `limit each request instead: name its host in proxy, or write {"acquire": {"limit": "NAME"}} to VOLLEY_SOCKET`,
			"limits cannot be used with map.serve: a permit is for one task, and a task of a warm program has many records")
	}
	if e := c.root.get("map").get("shard").entry("target"); e != nil {
		c.errorf(e.key, "map.shard.target", "remove `shard`, or write `shard: {rows: 256}`", "map.shard.target cannot be used with map.serve: it sets how long a process runs, and a warm program runs until the job ends")
	}
	for i, it := range listItems(c.root.get("dependsOn")) {
		if t := it.get("type"); t != nil && t.isScalar() && !waitsForOneEnd(t) {
			c.errorf(t, indexPath("dependsOn", i)+".type", "depend on the whole job; for one record at a time write `concurrency: 1`", "%q cannot be used with map.serve: its tasks are formed from the records that are left to do", t.text)
		}
	}
}

// checkNotArray reports keys that only apply to array jobs.
func (c *specChecker) checkNotArray(multiNode bool) {
	what, hint := "a single job", "it needs `array:`, `sweep:` or `map:`"
	if multiNode {
		what, hint = "a multi-node job", "remove it: its ranks start together"
	}
	for i, it := range listItems(c.root.get("dependsOn")) {
		if t := it.get("type"); t != nil && t.isScalar() && !waitsForOneEnd(t) {
			c.errorf(t, indexPath("dependsOn", i)+".type", hint, "%s applies only to array jobs, but this is %s", fmt.Sprintf("%q", t.text), what)
		}
	}
	if !multiNode {
		c.checkNoAutoGPU(what)
	}
	if limit := c.root.entry("concurrency"); limit != nil && multiNode {
		c.errorf(limit.key, "concurrency", "remove it", "concurrency applies only to array jobs: the ranks of a multi-node job start together")
	}
}

// checkNoAutoGPU reports `gpu: auto` in a job that is what.
func (c *specChecker) checkNoAutoGPU(what string) {
	if g := c.spec.GetResources().GetGpuRequest(); g.GetAuto() {
		n := c.root.get("resources").get("gpu")
		if share := n.get("share"); share != nil {
			n = share
		}
		c.errorf(n, "resources.gpu", "write a share such as `gpu: 0.25`; `auto` learns it from the first tasks of an array", "`gpu: auto` applies only to array jobs, but this is %s", what)
	}
}

// checkKeysOfRanks reports keys that do not apply to ranks.
func (c *specChecker) checkKeysOfRanks() {
	c.checkNoAutoGPU("a multi-node job")
	if e := c.root.entry("workdir"); e != nil && c.spec.GetMultiNode().GetShareFiles() {
		c.errorf(e.key, "workdir", "keep one of them", "multiNode.shareFiles does not apply with workdir, which the ranks share already")
	}
	if e := c.root.get("checkpoint").entry("every"); e != nil && sharding.RanksCommitTogether(c.spec) {
		c.errorf(e.key, "checkpoint.every", "set multiNode.shareFiles to true; or remove it, and have all ranks run `volley checkpoint commit --step N`", "checkpoint.every does not apply to multi-node jobs: only the ranks know when their files are consistent")
	}
	for _, key := range []string{"mode", "signal", "hook"} {
		if e := c.root.get("checkpoint").entry(key); e != nil {
			c.errorf(e.key, "checkpoint."+key, "remove it, and call `volley checkpoint commit` in each rank", "checkpoint.%s does not apply to multi-node jobs: their ranks decide when to save", key)
		}
	}
	if e := c.root.entry("rate"); e != nil && c.spec.GetStartRate() != nil {
		c.errorf(e.key, "rate", "remove it", "rate does not apply to multi-node jobs: their ranks start together")
	}
	if l := c.root.entry("limits"); l != nil {
		c.errorf(l.key, "limits", "remove it, and take permits in the program", "limits does not apply to multi-node jobs: their ranks start together")
	}
}

// checkMultiNode checks the keys of a multi-node job against each other.
func (c *specChecker) checkMultiNode(n *node) {
	const path = "multiNode"
	m := c.spec.GetMultiNode()
	if m.GetNodes() == 0 {
		return // already reported
	}
	groups := listItems(n.get("groups"))
	for i, it := range groups {
		if i >= len(m.Groups) || it.get("nodes") == nil || !c.readGroupRange(it.get("nodes"), indexPath(path+".groups", i)+".nodes", m.Nodes, m.Groups[i]) {
			return
		}
		if m.Groups[i].GetResources().GetGpuRequest().GetAuto() {
			c.errorf(it.get("resources").get("gpu"), indexPath(path+".groups", i)+".resources.gpu", "write a share such as `gpu: 0.25`", "`gpu: auto` applies only to array jobs, but this is a multi-node job")
		}
	}
	if total := sharding.Ranks(m); total > sharding.MaxRanks {
		c.errorf(n, path, "", "%s has %d ranks; the maximum is %d", path, total, sharding.MaxRanks)
		return
	}
	switch least := max(m.MinNodes, 1); {
	case m.MainNode >= m.Nodes:
		c.errorf(n.get("main"), path+".main", fmt.Sprintf("the nodes of this job are numbered 0 to %d", m.Nodes-1), "%s.main: there is no node %d", path, m.MainNode)
		return
	case m.MinNodes > 0 && m.MainNode >= least:
		c.errorf(n.get("main"), path+".main", fmt.Sprintf("an attempt may have only %d nodes: choose 0 to %d", least, least-1), "%s.main: node %d is not in every attempt", path, m.MainNode)
		return
	}
	if c.hasUnknownKeys {
		return
	}
	c.checkNodePrograms(n, groups, m)
}

// readGroupRange reads the node range of a group, in a job with the given
// number of nodes.
func (c *specChecker) readGroupRange(n *node, path string, nodes uint32, g *volleyv1.NodeGroup) bool {
	const want = `a range such as "0", "1:", ":3" or "0:3"`
	last := int64(nodes) - 1
	if n.kind == kindMap && len(n.entries) == 1 && n.entries[0].val.kind == kindNull {
		c.errorf(n, path, fmt.Sprintf("a colon at the end makes a mapping in YAML: write \"%s:\" in quotes", clip(n.entries[0].key.text, 20)), "%s must be %s, not a mapping", path, want)
		return false
	}
	if !n.isScalar() {
		c.errorf(n, path, "", "%s must be %s, not %s", path, want, n.describe())
		return false
	}
	a, b, ok := parseNodeRange(n.text, last)
	switch {
	case !ok:
		c.errorf(n, path, "", "%s must be %s, not %s", path, want, n.describe())
	case a > b && a <= last:
		c.errorf(n, path, fmt.Sprintf("write \"%d:%d\"", b, a), "%s: %s ends before it begins", path, n.describe())
	case a > last || b > last:
		c.errorf(n, path, fmt.Sprintf("the nodes of this job are numbered 0 to %d", last), "%s: there is no node %d", path, max(min(b, math.MaxInt32), a))
	default:
		g.First, g.Count = uint32(a), uint32(b-a+1)
		return true
	}
	return false
}

// checkNodePrograms reports nodes without a program, and jobs that would never
// end.
func (c *specChecker) checkNodePrograms(n *node, groups []*node, m multiNode) {
	idle, least := true, m.MinNodes
	if least == 0 {
		least = m.Nodes
	}
	for i := range m.GetNodes() {
		command, run, only := sharding.RankCommand(c.spec, i)
		switch {
		case only && i == m.MainNode && m.End == volleyv1.GangEnd_GANG_END_MAIN:
			for k, g := range m.Groups {
				if g == sharding.GroupOf(m, i) {
					c.errorf(groups[k].entry("hostOnly").key, indexPath("multiNode.groups", k)+".hostOnly", "give the main node a command", "the job ends with its main node, and node %d runs nothing", i)
				}
			}
			return
		case only:
		case len(command) == 0 && run == "" && !runsImageCommand(c.root):
			where, what := c.root, "the job file"
			if len(m.Groups) > 0 {
				where, what = n.get("groups"), fmt.Sprintf("node %d", i)
			}
			c.errorf(where, "multiNode.groups", "add `command: [program, argument, …]` or `run: a shell line` to the job, or to a group of that node", "%s has neither command nor run", what)
			return
		case i < least: // the other nodes are not in every attempt
			idle = false
		}
	}
	if idle {
		c.errorf(n.get("groups"), "multiNode.groups", "give a node a command, such as mpirun", "all required nodes are hostOnly: nothing would run, and the job would never end")
	}
}
