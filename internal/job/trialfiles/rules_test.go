// SPDX-License-Identifier: Apache-2.0

package trialfiles

import (
	"slices"
	"testing"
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

func TestSaveRules(t *testing.T) {
	t.Parallel()
	checkRules(t, saveRules, map[string][]Use{
		"bookkeeping-or-data":   {{Role: Bookkeeping, Replaced: 2}, {Role: Data, Replaced: 1, ReadBack: true}},
		"not-written":           {{Role: Save, LoadedEarlierMS: 1}, {Role: Save, Updated: true, Changed: true}},
		"written-and-read-back": {{Replaced: 1, ReadBack: true}, {Role: Table, Replaced: 1, ReadBack: true}},
		"cache-or-download": {
			{Missed: true, Replaced: 1},
			{Role: Model, Missed: true, Changed: true},
			{BesideDownload: true, Replaced: 1},
			{Role: Save, Missed: true, Replaced: 1, MayFetch: true},
		},
		"replaced-again-and-again": {{Missed: true, Replaced: 2}},
		"no-state-of-a-training":   {{Replaced: 1}, {Changed: true}, {Role: Table, Missed: true, Replaced: 2}, {Role: Configuration, Replaced: 1}},
		"model-that-was-found":     {{Role: Model, Tested: true, Changed: true}},
		"model-or-save":            {{Role: Model, Changed: true}, {Role: Save, Missed: true, Replaced: 1}, {Role: TrainedModel, Tested: true, Changed: true}},
	})
}

func TestResumeRules(t *testing.T) {
	t.Parallel()
	checkRules(t, resumeRules, map[string][]Use{
		"not-loaded":                   {{Role: Save, Replaced: 1, LoadedMeanwhileMS: 1}},
		"loaded-if-there-and-replaced": {{LoadedEarlierMS: 1, Tested: true, Replaced: 2}, {Role: Model, LoadedEarlierMS: 1, Tested: true, Replaced: 1}},
		"no-save":                      {{Role: Model, LoadedEarlierMS: 1, Replaced: 1}, {Role: Table, LoadedEarlierMS: 1, Tested: true, Replaced: 1}},
		"save-was-replaced":            {{Role: Save, LoadedEarlierMS: 1, Changed: true, IsInCommand: true}},
		"chosen-by-the-user":           {{Role: Save, LoadedEarlierMS: 1, HasSuccessor: true, IsInCommand: true}},
		"next-save-written":            {{Role: Save, LoadedEarlierMS: 1, HasSuccessor: true}},
		"job-that-saves-has-found-it":  {{Role: Save, LoadedEarlierMS: 1, Tested: true, HasCheckpoints: true}},
		"input":                        {{Role: Save, LoadedEarlierMS: 1, Tested: true}},
	})
}
