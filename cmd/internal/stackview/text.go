// SPDX-License-Identifier: Apache-2.0

package stackview

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// roleLabels has the singular and the plural that precede the owners of a group.
var roleLabels = map[role][2]string{
	roleChild:    {"a child process of ", "child processes of "},
	roleThread:   {"another thread of ", "other threads of "},
	roleLauncher: {"the launcher", "launchers"},
}

// Format returns the stacks of running tasks, and then those that were kept. Each part begins with an empty line.
func Format(stacks *volleyv1.Stacks, style render.Style) string {
	if len(stacks.GetTasks()) == 0 {
		return "\nThere are no stacks: nothing runs, and no attempt was ended by `silenceTimeout`.\n"
	}
	sections := map[string][]*volleyv1.TaskStacks{}
	for _, task := range stacks.GetTasks() {
		title := titleOfSection(task)
		sections[title] = append(sections[title], task)
	}
	var b strings.Builder
	for _, title := range slices.Sorted(maps.Keys(sections)) {
		fmt.Fprintf(&b, "\n%s\n", style.Bold(title+" (most recent call last):"))
		for _, g := range groupStacks(sections[title]) {
			fmt.Fprintf(&b, "\n%s\n", style.Cyan(render.Clean(describeMembers(g))))
			for _, line := range g.lines {
				fmt.Fprintf(&b, "  %s\n", render.Clean(line))
			}
		}
	}
	if n := stacks.GetTasksLeftOut(); n > 0 {
		fmt.Fprintf(&b, "\nThe stacks of %s are left out: ask for one, as JOB:INDEX or JOB#RANK.\n", render.Plural(n, "further task"))
	}
	return b.String()
}

// titleOfSection is equal for the tasks that are compared with each other.
func titleOfSection(task *volleyv1.TaskStacks) string {
	job, _, _ := strings.Cut(task.GetTask(), "#")
	if job == task.GetTask() {
		job, _, _ = strings.Cut(job, ":")
	}
	if task.GetKept() {
		return fmt.Sprintf("Where job %s was when attempt %d was ended for its silence", job, task.GetAttempt())
	}
	return "Where job " + job + " is now"
}

// describeMembers gives "rank 3 on node a, process 4711" or "4 child processes of ranks 0-1 on 2 nodes".
func describeMembers(g *group) string {
	owners := map[string][]uint64{}
	nodes := map[string]bool{}
	for _, m := range g.members {
		noun, number := m.findOwner()
		owners[noun] = append(owners[noun], number)
		nodes[m.task.GetNode()] = true
	}
	var names []string
	for _, noun := range slices.Sorted(maps.Keys(owners)) {
		names = append(names, formatNumbers(noun, owners[noun]))
	}
	text := roleLabels[g.role][0]
	if len(g.members) > 1 && g.role != roleProgram {
		text = fmt.Sprintf("%d %s", len(g.members), roleLabels[g.role][1])
	}
	if g.role != roleLauncher {
		text += strings.Join(names, " and ")
	}
	first := g.members[0]
	if len(nodes) > 1 {
		return text + " on " + render.Plural(len(nodes), "node")
	}
	text += " on node " + first.task.GetNode()
	if len(g.members) > 1 || first.process == nil {
		return text
	}
	if noun, _ := first.findOwner(); noun == "task" && first.process.Rank != nil {
		text += fmt.Sprintf(", rank %d", first.process.GetRank())
	}
	return fmt.Sprintf("%s, process %d", text, first.process.GetPid())
}

// formatNumbers gives "rank 3" or "ranks 0-2, 4".
func formatNumbers(noun string, numbers []uint64) string {
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	if len(numbers) > 1 {
		noun += "s"
	}
	var ranges []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[n-1]+1 {
			n++
		}
		text := strconv.FormatUint(numbers[0], 10)
		if n > 1 {
			text += "-" + strconv.FormatUint(numbers[n-1], 10)
		}
		ranges = append(ranges, text)
		numbers = numbers[n:]
	}
	return noun + " " + strings.Join(ranges, ", ")
}
