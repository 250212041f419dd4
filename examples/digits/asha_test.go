// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/volley-batch/volley/internal/job/stoprule"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var networks = flag.Int("networks", 0, "for TestStopRulesSaveCompute: train this many networks, such as 120, for 81 epochs")

// curve is the validation loss of a network after each epoch. An epoch costs as much as it has hidden units.
type curve struct {
	hidden int
	losses []float64
}

// TestStopRulesSaveCompute trains networks from the space of asha.yaml once. Each of 20 searches draws half of
// them, and replays their curves with and without a rule. Without -networks it takes a few tiny ones.
func TestStopRulesSaveCompute(t *testing.T) {
	t.Parallel()
	digits, err := readDigits("digits.csv.gz")
	if err != nil {
		t.Fatal(err)
	}
	count, sizes, mostCompute := *networks, []int{16, 32, 64, 128}, 0.4
	if count == 0 {
		count, sizes, mostCompute, digits = 24, []int{8}, 0.8, digits[:60]
	}
	training, validation := split(digits)
	random := rand.New(rand.NewPCG(1, 0))
	pool := make([]curve, count)
	for i := range pool {
		c := &pool[i]
		c.hidden = sizes[random.IntN(len(sizes))]
		o := options{rate: math.Pow(10, -4*random.Float64()), hidden: c.hidden, epochs: 81}
		if _, err := train(o, "", training, validation, func(_ int, r results) { c.losses = append(c.losses, r.ValLoss) }); err != nil {
			c.losses = append(c.losses, math.Inf(1)) // diverged
		}
	}
	const asha, median, seeds = volleyv1.StopMethod_STOP_METHOD_ASHA, volleyv1.StopMethod_STOP_METHOD_MEDIAN, 20
	for n, stop := range []*volleyv1.StopRule{{Method: asha, MinStep: 9, MaxStep: 81}, {Method: asha, MaxStep: 81}, {Method: median, MinStep: 9, MaxStep: 81}} {
		var compute, found, ofAll, ofThird float64
		same := 0
		for seed := range uint64(seeds) {
			var drawn []curve
			for _, i := range rand.New(rand.NewPCG(seed, 1)).Perm(count)[:count/2] {
				drawn = append(drawn, pool[i])
			}
			best, cost := replay(drawn, stop)
			fullBest, fullCost := replay(drawn, nil)
			third, _ := replay(drawn[:len(drawn)/3], nil)
			compute, found, ofAll, ofThird = compute+cost/fullCost/seeds, found+best/seeds, ofAll+fullBest/seeds, ofThird+third/seeds
			if best == fullBest {
				same++
			}
		}
		t.Logf("%v: %.0f %% of the compute; mean best loss %.4f, without the rule %.4f, with a third of the points %.4f; the same network in %d of %d",
			stop, 100*compute, found, ofAll, ofThird, same, seeds)
		if n == 0 && (compute > mostCompute || found > 1.05*ofAll) {
			t.Error("the rule of asha.yaml saves too little, or finds worse networks")
		}
	}
}

// replay runs four curves at a time, an epoch each in turn, and returns the best final loss.
func replay(curves []curve, stop *volleyv1.StopRule) (best, cost float64) {
	table := stoprule.NewTable(&volleyv1.JobSpec{Stop: stop})
	sofar := make([]volleyv1.MetricSeries, len(curves))
	var running []uint64
	best = math.Inf(1)
	for next := 0; next < len(curves) || len(running) > 0; {
		for ; next < len(curves) && len(running) < 4; next++ {
			running = append(running, uint64(next))
		}
		task := running[0]
		c, s := curves[task], &sofar[task]
		epoch := len(s.Steps) + 1
		s.Steps, s.Values = append(s.Steps, uint64(epoch)), c.losses[:epoch]
		running, cost = running[1:], cost+float64(c.hidden)
		switch atRung := table.Record(task, s); {
		case epoch == len(c.losses):
			best = min(best, c.losses[epoch-1])
		case atRung == nil || table.Judge(task) == nil:
			running = append(running, task)
		}
	}
	return best, cost
}
