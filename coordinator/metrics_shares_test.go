// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// series collects gauges by name and labels, and fails on one that Prometheus would refuse.
func series(t *testing.T, export func(gaugeFunc)) map[string]float64 {
	t.Helper()
	values := map[string]float64{}
	export(func(d *prometheus.Desc, v float64, labels ...string) {
		key := fmt.Sprint(strings.Split(d.String(), `"`)[1], labels)
		_, err := prometheus.NewConstMetric(d, prometheus.GaugeValue, v, labels...)
		if _, twice := values[key]; twice || err != nil {
			t.Errorf("%s: twice: %v; error: %v", key, twice, err)
		}
		values[key] = v
	})
	return values
}

func TestShareMetricsAreBounded(t *testing.T) {
	t.Parallel()
	heavy := &volleyv1.ShareUse{HeldMilli: 2500, UsedSeconds: 90, Ratio: 3, Position: 7, WaitingTasks: 4}
	infos := []*volleyv1.ShareInfo{{User: otherSeries, Group: otherSeries, Cpu: heavy}, {User: "\xff", Cpu: heavy}}
	for n := range 1000 {
		infos = append(infos, &volleyv1.ShareInfo{User: fmt.Sprint("u", n), Cpu: &volleyv1.ShareUse{WaitingTasks: 1}})
	}
	infos = append(infos, &volleyv1.ShareInfo{Group: "vision", Gpu: heavy}, &volleyv1.ShareInfo{User: "zoe", Group: "vision", Gpu: heavy})
	got := series(t, func(gauge gaugeFunc) { exportShares(infos, gauge) })
	for key, want := range map[string]float64{
		"volley_user_held[zoe vision gpus]": 2.5, "volley_user_used_seconds[zoe vision gpus]": 90, "volley_user_position[zoe vision gpus]": 7,
		"volley_group_share_ratio[vision gpus]": 3, "volley_group_waiting_tasks[vision gpus]": 4,
		"volley_user_waiting_tasks[(other) (other) cpus]": 1000 - (maxSeries - 2) + 2*4,
	} {
		if got[key] != want {
			t.Errorf("%s is %v, want %v", key, got[key], want)
		}
	}
	if most := 2 * len(userDescs.all()) * (maxSeries + 1); len(got) > most {
		t.Errorf("%d series, want at most %d", len(got), most)
	}
}

func TestQuotaMetricsAreBounded(t *testing.T) {
	t.Parallel()
	var infos []*volleyv1.QuotaInfo
	for n := range uint64(300) {
		q := &volleyv1.Quota{Subject: state.UserSubject(fmt.Sprint("u", n)).Proto(), CpuMilli: new(uint64(300_000)), Jobs: new(uint64(state.Unlimited))}
		infos = append(infos, &volleyv1.QuotaInfo{Quota: q, UsedCpuMilli: 1000 * n})
	}
	got := series(t, func(gauge gaugeFunc) { exportQuotas(infos, gauge) })
	if len(got) != 2*maxSeries || got["volley_quota[user u299 cpus]"] != 300 || got["volley_quota_used[user u299 cpus]"] != 299 {
		t.Errorf("want the %d fullest: %v", maxSeries, got)
	}
}
