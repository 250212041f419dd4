// SPDX-License-Identifier: Apache-2.0

package histories

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/longtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seeds     = flag.Uint64("seeds", longtest.Size[uint64](2, 20), "how many histories are played")
	rounds    = flag.Int("rounds", 2, "how often a history goes through all actions")
	program   = flag.String("program", "", "the volley to test, instead of that of this tree")
	without   = flag.String("without", "", "actions to leave out, with commas between them; free: the check that rm frees space")
	patience  = flag.Duration("patience", waittest.Patience, "how long a command or a clean-up may take")
)

func isLeftOut(name string) bool { return slices.Contains(strings.Split(*without, ","), name) }

type action struct {
	name     string
	perRound int
	do       func(*history) bool
}

var actions = []action{
	{"train", 3, (*history).trainModel},
	{"interrupt", 1, (*history).trainWithInterruption},
	{"table", 2, (*history).writeTable},
	{"schedule", 2, (*history).createSchedule},
	{"fire", 3, (*history).fireSchedules},
	{"flow", 2, (*history).submitFlow},
	{"approve", 2, (*history).approveFlow},
	{"rm", 3, (*history).removeJob},
	{"pin", 1, (*history).pinJob},
	{"flood", 1, (*history).floodWithJobs},
	{"age", 1, (*history).ageAllJobs},
	{"kill", 1, (*history).killCoordinator},
	{"restart", 1, (*history).restartWorker},
	{"groups", 1, (*history).changeGroups},
	{"backup", 1, (*history).takeBackup},
	{"restore", 2, (*history).restoreBackup},
}

//test:system
func TestRandomHistories(t *testing.T) {
	t.Parallel()
	volley := *program
	if volley == "" {
		volley = filepath.Join(t.TempDir(), "volley")
		if err := buildtest.Build(t.Context(), volley, "cmd/volley"); err != nil {
			t.Fatal(err)
		}
	}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			playHistory(&history{
				cluster: startCluster(t, volley, seed%2 == 0), model: &model{schedules: map[string]schedule{}},
				random: rand.New(rand.NewPCG(seed, 0)), usedIDs: map[string]bool{}, deletedIDs: map[string]bool{},
			})
		})
	}
}

func playHistory(h *history) {
	h.logIn("ann", "vision")
	h.logIn("bob", "speech")
	for _, p := range projects { // so that most actions are possible from the start
		h.trainInProject(p)
		h.createSchedule()
	}
	if !isLeftOut("flow") {
		h.submitFlow()
	}
	h.takeBackup()
	var deck []action
	for _, a := range actions {
		if !isLeftOut(a.name) {
			deck = append(deck, slices.Repeat([]action{a}, a.perRound)...)
		}
	}
	for range *rounds {
		for _, i := range h.random.Perm(len(deck)) {
			h.t.Log(deck[i].name)
			if deck[i].do(h) {
				h.checkAfterAction()
			}
			for len(h.jobs) > maxJobs {
				h.removeJob()
			}
		}
	}
	h.deleteEverything()
}
