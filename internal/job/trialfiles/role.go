// SPDX-License-Identifier: Apache-2.0

package trialfiles

import (
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/litter"
)

// Role is what the name of a file says about its purpose.
type Role int

// The roles of files. The later ones are likelier to be the work of a trial.
const (
	Unknown Role = iota
	// Bookkeeping is made to be shared, or decides no score: locks, logs, databases, caches and code.
	Bookkeeping
	Configuration
	// Data is a data set or a pretrained model.
	Data
	// Table has results, or data under a name that does not say so.
	Table
	// Model may be trained or downloaded.
	Model
	TrainedModel
	// Save is a state from which a training goes on.
	Save
)

// fileName is a path in lower case, taken apart.
type fileName struct {
	folders   []string
	extension string
	// words are the runs of letters in the last element, less its extension.
	words []string
}

var roleRules = []rule[fileName, Role]{
	{"in-cache-or-store", fileName.isInCacheOrStore, Bookkeeping},
	{"lock-or-log", hasExtension(".lock", ".lck", ".pid", ".log", ".out", ".err", ".tmp", ".part", ".incomplete"), Bookkeeping},
	{"database", hasExtension(".db", ".db-wal", ".db-shm", ".db-journal", ".sqlite", ".sqlite3", ".duckdb"), Bookkeeping},
	{"code", hasExtension(".py", ".pyc", ".ipynb", ".sh", ".so", ".o", ".md"), Bookkeeping},
	{"named-lock-log-or-cache", hasWord("lock", "log", "cache", "cached", "tfevents"), Bookkeeping},
	{"format-of-configuration", hasExtension(".yaml", ".yml", ".toml", ".ini", ".cfg", ".conf", ".env"), Configuration},
	{"named-configuration", hasWord("config", "configuration", "cfg", "settings", "args", "options", "hparams"), Configuration},
	{"pretrained", hasWord("pretrained", "base", "backbone", "teacher", "init", "tokenizer", "vocab", "embeddings"), Data},
	{"named-results", hasWord("result", "results", "metrics", "scores", "predictions", "preds", "history", "leaderboard"), Table},
	{"named-save", hasWord("checkpoint", "ckpt", "snapshot", "last", "latest", "resume", "state", "save", "progress", "epoch", "step"), Save},
	{"in-folder-of-saves", isInFolder("checkpoint", "checkpoints", "ckpt", "ckpts", "snapshots", "saves"), Save},
	{"named-best", hasWord("best", "final"), TrainedModel},
	{"named-model", hasWord("model", "weights", "net"), Model},
	{"named-data", hasWord("data", "dataset", "train", "test", "val", "valid", "features", "labels", "corpus"), Data},
	{"in-folder-of-data", isInFolder("data", "dataset", "datasets", "downloads", "raw", "pretrained"), Data},
	{"archive", hasExtension(".zip", ".tar", ".gz", ".tgz", ".bz2", ".xz", ".zst"), Data},
	{"format-of-table", hasExtension(".csv", ".tsv", ".jsonl", ".parquet", ".json", ".txt", ".xlsx"), Table},
	{"format-of-model", hasExtension(".pt", ".pth", ".ckpt", ".safetensors", ".keras", ".joblib"), Model},
	{"any-other", nil, Unknown},
}

// RoleOf takes a path without the folders that it has in common with the project, whose names say nothing about it.
func RoleOf(name string) Role {
	if litter.IsIn(name) {
		return Bookkeeping
	}
	return decide(roleRules, splitName(name)).outcome
}

func splitName(name string) fileName {
	folder, base := path.Split(strings.ToLower(name))
	n := fileName{folders: strings.Split(strings.Trim(folder, "/"), "/"), extension: path.Ext(base)}
	n.words = strings.FieldsFunc(strings.TrimSuffix(base, n.extension), func(r rune) bool { return r < 'a' || r > 'z' })
	return n
}

// isInCacheOrStore includes hidden folders, in which libraries keep their own files.
func (n fileName) isInCacheOrStore() bool {
	return slices.ContainsFunc(n.folders, func(folder string) bool {
		isHidden := strings.HasPrefix(folder, ".") && folder != ".."
		isCache := strings.HasSuffix(folder, "cache") || strings.HasPrefix(folder, "torchinductor_")
		return isHidden || isCache || slices.Contains([]string{"__pycache__", "caches", "hub", "site-packages", "mlruns", "mlartifacts", "wandb"}, folder)
	})
}

func hasExtension(extensions ...string) func(fileName) bool {
	return func(n fileName) bool { return slices.Contains(extensions, n.extension) }
}

func hasWord(words ...string) func(fileName) bool {
	return func(n fileName) bool {
		return slices.ContainsFunc(n.words, func(word string) bool { return slices.Contains(words, word) })
	}
}

// isInFolder looks only at the nearest folder: everything on a machine may lie below /data.
func isInFolder(names ...string) func(fileName) bool {
	return func(n fileName) bool { return slices.Contains(names, n.folders[len(n.folders)-1]) }
}
