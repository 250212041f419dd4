// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FairOrder lists the owners with waiting work of a kind in the order in which Plan offers them the next
// free room: by tier, then by group, then by user. An owner with work in several tiers is listed for each.
// The list is valid until the next entry.
func FairOrder(s *state.State, kind state.UseKind) (order []*state.Contender) {
	for _, line := range s.Lines() {
		if line.Kind != kind {
			continue
		}
		for _, g := range line.Groups() {
			order = append(order, g.Contenders()...)
		}
	}
	return order
}

// ClassesInOrder lists the classes of an owner in a line as Plan tries them: by priority, then by age.
func ClassesInOrder(c *state.Contender) []*state.Class {
	return slices.SortedFunc(slices.Values(c.Classes()), compareClasses)
}

// compareClasses orders the classes of one owner.
func compareClasses(a, b *state.Class) int {
	if a.Contender() != b.Contender() && a.Tier() != b.Tier() {
		return cmp.Compare(b.Tier(), a.Tier())
	}
	if a.Key.Priority != b.Key.Priority {
		return cmp.Compare(b.Key.Priority, a.Key.Priority)
	}
	return cmp.Compare(a.Jobs()[0], b.Jobs()[0])
}

// EqualParts returns, for each owner and group that holds or waits for the kind, the part that its weight
// entitles it to among those, from 0 to 1.
func EqualParts(s *state.State, kind state.UseKind) map[*state.Account]float64 {
	return equalParts(s.Accounts(), func(a *state.Account) bool { return a.Active(kind) })
}

// equalParts is EqualParts among the accounts that compete. If a user competes, the group must too.
func equalParts(accounts []*state.Account, competes func(*state.Account) bool) map[*state.Account]float64 {
	var ofGroups float64
	ofUsers := map[*state.Account]float64{}
	accounts = slices.DeleteFunc(slices.Clone(accounts), func(a *state.Account) bool { return !competes(a) })
	for _, a := range accounts {
		if a.Group() == a {
			ofGroups += float64(a.Weight())
		} else {
			ofUsers[a.Group()] += float64(a.Weight())
		}
	}
	parts := make(map[*state.Account]float64, len(accounts))
	for _, a := range accounts {
		parts[a] = float64(a.Group().Weight()) / ofGroups
		if a.Group() != a {
			parts[a] *= float64(a.Weight()) / ofUsers[a.Group()]
		}
	}
	return parts
}

// minShownUse is the use, in CPU-seconds or GPU-seconds, below which an owner without work does not count.
const minShownUse = 1

// ShareInfos describes the groups and users that have unfinished jobs or recent use. Those that wait for
// CPUs come first, in the order in which they go next, then the others by name; a group comes right before
// its first user. Its cost grows with the number of users, not with that of jobs.
func ShareInfos(s *state.State) []*volleyv1.ShareInfo {
	accounts := slices.DeleteFunc(s.Accounts(), func(a *state.Account) bool {
		return a.Jobs() == 0 && a.UsedSeconds(state.CPUUse) < minShownUse && a.UsedSeconds(state.GPUUse) < minShownUse
	})
	cpu, gpu := shareUses(s, accounts, state.CPUUse), shareUses(s, accounts, state.GPUUse)
	// Position 0, of those that do not wait, becomes the largest.
	slices.SortStableFunc(accounts, func(a, b *state.Account) int { return cmp.Compare(cpu[a].GetPosition()-1, cpu[b].GetPosition()-1) })
	infos := make([]*volleyv1.ShareInfo, len(accounts))
	for n, a := range accounts {
		infos[n] = &volleyv1.ShareInfo{
			User: a.Owner().User, Group: a.Owner().Group, WeightMicro: a.Weight(), Cpu: cpu[a], Gpu: gpu[a], Jobs: a.Jobs(), RunningTasks: a.RunningTasks(),
		}
	}
	return infos
}

// shareUses describes one kind of use of the accounts. A group has the position of its first user.
// Who cannot start a task under their quotas has none.
func shareUses(s *state.State, accounts []*state.Account, kind state.UseKind) map[*state.Account]*volleyv1.ShareUse {
	competes := func(a *state.Account) bool { return a.Active(kind) || a.UsedSeconds(kind) >= minShownUse }
	parts := equalParts(accounts, competes)
	var total float64
	for _, a := range accounts {
		if a.Group() == a && competes(a) {
			total += a.UsedSeconds(kind)
		}
	}
	uses := make(map[*state.Account]*volleyv1.ShareUse, len(accounts))
	for _, a := range accounts {
		uses[a] = &volleyv1.ShareUse{HeldMilli: a.Held(kind), UsedSeconds: a.UsedSeconds(kind), WaitingTasks: a.WaitingTasks(kind)}
		if total > 0 && parts[a] > 0 {
			uses[a].Ratio = a.UsedSeconds(kind) / total / parts[a]
		}
	}
	position := uint32(0)
	for _, c := range FairOrder(s, kind) {
		if user, group := uses[c.Account()], uses[c.Account().Group()]; user.GetPosition() == 0 && !isHeldByQuotas(s, c) {
			position++
			user.Position, group.Position = position, cmp.Or(group.GetPosition(), position)
		}
	}
	return uses
}

// isHeldByQuotas reports whether quotas keep all of an owner's work in a line from starting.
func isHeldByQuotas(s *state.State, c *state.Contender) bool {
	return !slices.ContainsFunc(c.Classes(), func(class *state.Class) bool {
		tasks, _ := s.QuotaLeft(s.Job(class.Jobs()[0]))
		return tasks > 0
	})
}
