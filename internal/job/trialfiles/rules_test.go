// SPDX-License-Identifier: Apache-2.0

package trialfiles

import (
	"slices"
	"testing"

	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkRules takes the cases that each rule must decide, by its name.
func checkRules[Case, Outcome any](t *testing.T, rules []rule[Case, Outcome], cases map[string][]Case) {
	t.Helper()
	for name, list := range cases {
		for _, c := range list {
			if got := decide(rules, c).name; got != name {
				t.Errorf("%+v is decided by %s, want %s", c, got, name)
			}
		}
	}
	if i := slices.IndexFunc(rules, func(r rule[Case, Outcome]) bool { return len(cases[r.name]) == 0 }); i >= 0 {
		t.Errorf("the rule %s has no case", rules[i].name)
	}
}

func TestRoleRules(t *testing.T) {
	t.Parallel()
	cases := map[string][]fileName{}
	for rule, names := range map[string][]string{
		"in-cache-or-store":       {"../.cache/torch/best.pt", "hf_cache/model.bin", "../mlruns/0/meta.yaml", "a/__pycache__/m.pyc", "torch/hub/checkpoints/resnet.pth"},
		"lock-or-log":             {"best.pt.lock", "train.log", "last.pt.tmp"},
		"database":                {"mlflow.db", "study.sqlite3"},
		"code":                    {"model.py"},
		"named-lock-log-or-cache": {"log.txt", "cached_train_features", "events.out.tfevents.17.host"},
		"format-of-configuration": {"best.yaml"},
		"named-configuration":     {"model_config.json", "training_args.bin"},
		"pretrained":              {"pretrained_checkpoint.pt", "base-model.pt"},
		"named-results":           {"test_predictions.npy", "best_metrics.json"},
		"named-save":              {"snapshot.pt", "checkpoint.pth.tar", "data/train_state.pkl", "epoch=3.ckpt"},
		"in-folder-of-saves":      {"ckpt/7.bin"},
		"named-model":             {"pytorch_model.bin"},
		"named-best":              {"../../data/Best.pt", "final_model.pt"},
		"named-data":              {"train.pt", "data.csv"},
		"in-folder-of-data":       {"MNIST/raw/t10k-images"},
		"archive":                 {"cifar-10.tar.gz"},
		"format-of-table":         {"iris.csv"},
		"format-of-model":         {"../data/run/resnet.pth"},
		"any-other":               {"run.pkl", "../catalog.bin", ""},
	} {
		for _, name := range names {
			cases[rule] = append(cases[rule], splitName(name))
		}
	}
	checkRules(t, roleRules, cases)
}

func TestWriteRules(t *testing.T) {
	t.Parallel()
	checkRules(t, writeRules, map[string][]Use{
		"bookkeeping":                 {{Role: Bookkeeping, Replaced: 2}},
		"updated-in-place":            {{Role: Table, Updated: true, Changed: true}},
		"loaded-new-save":             {{Role: Save, ReadNew: true}},
		"not-written":                 {{Role: Model, ReadOld: true}, {Role: Data, ReadNew: true}},
		"configuration-not-read-back": {{Role: Configuration, Replaced: 1}},
		"cache-or-download":           {{Missed: true, Replaced: 1}, {Role: Model, Missed: true, Changed: true}, {BesideDownload: true, Replaced: 1}},
		"data":                        {{Role: Data, Replaced: 1}},
		"replaced-by-python": {
			{Replaced: 1},
			{Missed: true, Replaced: 2},
			{Role: Save, Missed: true, Replaced: 1},
			{Role: TrainedModel, Missed: true, Replaced: 1},
			{Role: Model, BesideDownload: true, Replaced: 1},
			{Role: Configuration, Replaced: 1, ReadOwn: true},
		},
		"changed-model":           {{Role: Model, Changed: true}},
		"read-back-unasked":       {{Changed: true, ReadOwn: true, IsPythonAlone: true}},
		"changed-named-file":      {{Changed: true, IsNamed: true}, {Changed: true, IsNamed: true, ReadOwn: true}},
		"changed-in-named-folder": {{Changed: true}},
	})
}

func TestStartRules(t *testing.T) {
	t.Parallel()
	checkRules(t, startRules, map[string][]Use{
		"not-read":               {{Role: Save, Replaced: 1, ReadNew: true}},
		"no-state-of-a-training": {{Role: Configuration, ReadOld: true, Replaced: 1}, {Role: Data, ReadOld: true, Tested: true}, {Role: Table, Opened: true, Changed: true}},
		"appended-to":            {{ReadOld: true, Updated: true, Changed: true}},
		"read-and-replaced":      {{ReadOld: true, Replaced: 1}, {Role: Model, ReadOld: true, Changed: true}},
		"next-save-written":      {{Role: Save, ReadOld: true, HasSuccessor: true}},
		"opened-and-changed":     {{Role: Model, Opened: true, Changed: true}},
		"save-loaded-if-there":   {{Role: Save, ReadOld: true, Tested: true}, {Role: Save, Opened: true}},
		"loaded":                 {{Role: Save, ReadOld: true}, {Role: Model, ReadOld: true, Tested: true}, {ReadOld: true, Tested: true}},
		"plain-input":            {{ReadOld: true}, {Opened: true, Changed: true}},
	})
}

func sumOf(flags uint32, trials uint64, job Job) sumCase {
	return sumCase{job, &volleyv1.PathUse{Uses: flags, EntriesStamp: trials}}
}

func TestSharedRules(t *testing.T) {
	t.Parallel()
	ofSeveral := func(flags uint32) sumCase { return sumOf(flags, reads.Varies, Job{}) }
	checkRules(t, sharedRules, map[string][]sumCase{
		"inherited-with-equal-scores": {sumOf(inherited, StampOfTrial(nil), Job{CompareScores: func() Scores { return EqualScores }})},
		"one-trial":                   {sumOf(saved, StampOfTrial(nil), Job{})},
		"filled-once-for-all":         {ofSeveral(filled), ofSeveral(filled | probablySaved | loaded | otherBytes)},
		"content-was-replaced":        {ofSeveral(touched | otherBytes), ofSeveral(saved | sameBytes | otherBytes)},
		"content-was-kept":            {ofSeveral(saved | sameBytes)},
		"saved-by-a-trial":            {ofSeveral(saved | filled), ofSeveral(saved | loaded), ofSeveral(probablySaved)},
		"only-read-or-doubtful":       {ofSeveral(loaded), ofSeveral(touched)},
	})
}

func TestOldSaveRules(t *testing.T) {
	t.Parallel()
	scored := func(scores Scores) Job { return Job{CompareScores: func() Scores { return scores }} }
	saving := scored(DifferentScores)
	saving.Spec = &volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{}}
	one := StampOfTrial(nil)
	checkRules(t, oldSaveRules, map[string][]sumCase{
		"newer-than-the-job":         {sumOf(inherited, reads.Varies, Job{})},
		"finished-save-of-any-point": {sumOf(resumed|unlabeled, one, Job{})},
		"own-save-of-one-trial":      {sumOf(continued|unlabeled, one, Job{}), sumOf(resumed, one, Job{}), sumOf(continued|fromProject, one, Job{}), sumOf(continued, one, Job{IsOneTrial: true})},
		"training-was-continued":     {sumOf(continued, reads.Varies, Job{}), sumOf(continued|fromProject, one, Job{IsOneTrial: true})},
		"job-that-saves-has-resumed": {sumOf(resumed, reads.Varies, saving)},
		"parameters-had-an-effect":   {sumOf(resumed, reads.Varies, scored(DifferentScores)), sumOf(consulted, reads.Varies, saving)},
		"parameters-had-no-effect":   {sumOf(consulted, reads.Varies, scored(EqualScores))},
		"resumed-without-scores":     {sumOf(resumed, reads.Varies, scored(FewScores))},
		"may-be-an-input":            {sumOf(consulted, reads.Varies, scored(FewScores))},
	})
}
