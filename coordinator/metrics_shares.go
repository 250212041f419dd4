// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// shareDescs describe the metrics of users, or those of groups.
type shareDescs struct{ held, used, ratio, waiting, position *prometheus.Desc }

func newShareDescs(of string, labels ...string) shareDescs {
	labels = append(labels, "resource")
	return shareDescs{
		held:     desc(of+"_held", "CPUs or GPUs that its tasks hold; memory counts in CPUs where that is more.", labels...),
		used:     desc(of+"_used_seconds", "Past use after decay, in CPU-seconds or GPU-seconds.", labels...),
		ratio:    desc(of+"_share_ratio", "Past use as a multiple of an equal share.", labels...),
		waiting:  desc(of+"_waiting_tasks", "Tasks that wait for room.", labels...),
		position: desc(of+"_position", "Place in the fair order, from 1; 0 while nothing waits.", labels...),
	}
}

func (d shareDescs) all() []*prometheus.Desc {
	return []*prometheus.Desc{d.held, d.used, d.ratio, d.waiting, d.position}
}

var (
	userDescs     = newShareDescs("user", "user", "group")
	groupDescs    = newShareDescs("group", "group")
	quotaDesc     = desc("quota", "Bound of a quota, in CPUs, GPUs, tasks or jobs.", "kind", "name", "resource")
	quotaUsedDesc = desc("quota_used", "What is in use under that bound.", "kind", "name", "resource")
)

// gaugeFunc exports one value.
type gaugeFunc func(d *prometheus.Desc, v float64, labels ...string)

// isLabel reports whether a name can have series of its own: a label must be UTF-8, and must not pass for
// the sum of others. The text format escapes quotes and line breaks.
func isLabel(name string) bool { return name != otherSeries && utf8.ValidString(name) }

// exportShares exports the users and the groups.
func exportShares(infos []*volleyv1.ShareInfo, gauge gaugeFunc) {
	var users, groups []*volleyv1.ShareInfo
	for _, info := range infos {
		if info.GetUser() == "" && info.GetGroup() != "" {
			groups = append(groups, info)
		} else {
			users = append(users, info)
		}
	}
	exportAccounts(users, userDescs, gauge, func(user, group string) []string { return []string{user, group} })
	exportAccounts(groups, groupDescs, gauge, func(_, group string) []string { return []string{group} })
}

// exportAccounts exports at most maxSeries accounts: those with the largest use, and the sum of the others.
func exportAccounts(infos []*volleyv1.ShareInfo, d shareDescs, gauge gaugeFunc, labelsOf func(user, group string) []string) {
	ratio := func(i *volleyv1.ShareInfo) float64 { return max(i.GetCpu().GetRatio(), i.GetGpu().GetRatio()) }
	slices.SortStableFunc(infos, func(a, b *volleyv1.ShareInfo) int { return cmp.Compare(ratio(b), ratio(a)) })
	exportSums := func(use *volleyv1.ShareUse, labels []string) {
		gauge(d.held, float64(use.GetHeldMilli())/1000, labels...)
		gauge(d.used, use.GetUsedSeconds(), labels...)
		gauge(d.waiting, float64(use.GetWaitingTasks()), labels...)
	}
	others, named := map[string]*volleyv1.ShareUse{}, 0
	for _, info := range infos {
		own := named < maxSeries-1 && isLabel(info.GetUser()) && isLabel(info.GetGroup())
		if own {
			named++
		}
		for resource, use := range map[string]*volleyv1.ShareUse{"cpus": info.GetCpu(), "gpus": info.GetGpu()} {
			if !own {
				sum := others[resource]
				others[resource] = &volleyv1.ShareUse{
					HeldMilli: sum.GetHeldMilli() + use.GetHeldMilli(), UsedSeconds: sum.GetUsedSeconds() + use.GetUsedSeconds(),
					WaitingTasks: sum.GetWaitingTasks() + use.GetWaitingTasks(),
				}
				continue
			}
			labels := append(labelsOf(info.GetUser(), info.GetGroup()), resource)
			exportSums(use, labels)
			gauge(d.ratio, use.GetRatio(), labels...)
			gauge(d.position, float64(use.GetPosition()), labels...)
		}
	}
	for _, resource := range slices.Sorted(maps.Keys(others)) {
		exportSums(others[resource], append(labelsOf(otherSeries, otherSeries), resource))
	}
}

// exportQuotas exports the maxSeries bounds that are used most. Bounds do not add up, so the others are left out.
func exportQuotas(infos []*volleyv1.QuotaInfo, gauge gaugeFunc) {
	type bound struct {
		labels     []string
		used, most float64
	}
	var bounds []bound
	for _, info := range infos {
		q := cmp.Or(info.GetQuota(), &volleyv1.Quota{})
		name, kind := q.GetSubject().GetName(), strings.ToLower(strings.TrimPrefix(q.GetSubject().GetKind().String(), "SUBJECT_KIND_"))
		add := func(resource state.QuotaResource, most *uint64, used uint64, unit float64) {
			if most != nil && *most != state.Unlimited && name != state.DefaultSubject && isLabel(name) {
				bounds = append(bounds, bound{[]string{kind, name, resource.String()}, float64(used) / unit, float64(*most) / unit})
			}
		}
		add(state.QuotaCPUs, q.CpuMilli, info.GetUsedCpuMilli(), 1000)
		add(state.QuotaGPUs, q.GpuMilli, info.GetUsedGpuMilli(), 1000)
		add(state.QuotaTasks, q.Tasks, info.GetUsedTasks(), 1)
		add(state.QuotaJobs, q.Jobs, info.GetUsedJobs(), 1)
	}
	fullness := func(b bound) float64 { return b.used / max(b.most, 0.001) }
	slices.SortStableFunc(bounds, func(a, b bound) int { return cmp.Compare(fullness(b), fullness(a)) })
	for _, b := range bounds[:min(len(bounds), maxSeries)] {
		gauge(quotaDesc, b.most, b.labels...)
		gauge(quotaUsedDesc, b.used, b.labels...)
	}
}
