// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"path"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// What the names of files say about the saves of ranks that share a directory.
var (
	byproductRE = lazyregexp.New(`(?i)\.(out|err|lock|pid|png|jpe?g|gif|svg|html|wav|mp4)$|trace\.json(\.gz)?$|(^|/)(wandb|mlruns|\.hydra|\.volley-incomplete)/`)
	temporaryRE = lazyregexp.New(`(?i)(^|[/._-])(tmp|temp([/._-]\D|/|$))|\.(partial|part|new)$`)
	weightsRE   = lazyregexp.New(`\.(ckpt|pt|pth|bin|pkl|npz|safetensors|keras|h5|msgpack)$`)
	// trainingStateRE matches the names that belong to every save, and occasionalRE the paths that do not.
	trainingStateRE = lazyregexp.New(`(?i)model|weight|optim|sched|scaler|rng|state|meta|step|last|latest|ckpt|checkpoint|shard|\.distcp$`)
	occasionalRE    = lazyregexp.New(`(?i)(^|[^a-z])(best|final|init|initial|base|prev|previous|old|bak|backup|config|tokenizer|metrics?|results?|eval|history)([^a-z]|$)`)
	// temporaryFolderRE matches step-5.tmp and tmp-step-5. Its groups are the parent, and in either case the later name.
	temporaryFolderRE = lazyregexp.New(`^((?:[^/]+/)*?)(?:([^/]+?)(?:\.|\.orbax-checkpoint-)(?:tmp|partial)(?:-\d+)?|([^/]*\d)[-_]te?mp|\.?tmp[-_.]([^/]*\d))(?:/|$)`)
	// ofOneRankRE matches the patterns of Accelerate, Composer, DeepSpeed and Megatron that only look like a part for each rank.
	ofOneRankRE = lazyregexp.New(`custom_checkpoint_#|ba#-rank#\.pt$|(^|/)mp_rank_#`)
	// These match the text before a number.
	beforeRankRE = lazyregexp.New(`(?i)((^|[^a-z])rank[-_=]?|random_states_|rng_state_|(^|/)__)$`)
	beforeStepRE = lazyregexp.New(`(?i)(step|epoch|iter)[-_=]?$`)
	stepNumberRE = lazyregexp.New(`(?i)((?:checkpoint|ckpt|save|step|epoch|iter)[-_=]?)\d+`)
)

// isByproduct reports whether no program resumes from a file of this name.
func isByproduct(name string) bool { return isNamedLikeLog(name) || byproductRE.MatchString(name) }

func isTrainingState(name string) bool { return trainingStateRE.MatchString(path.Base(name)) }

// seriesOf returns what the versions of one file have in common from save to save: its path without the step.
func seriesOf(name string) string { return stepNumberRE.ReplaceAllString(name, "$1#") }

// stepOf returns the step in a path; -1: it has none. The number in ckpt_3.pt may as well be a rank.
func stepOf(name string) int {
	withWord := stepNumberRE.FindString(name)
	step, err := strconv.Atoi(digits.FindString(withWord))
	if err != nil || strings.HasPrefix(path.Base(name), withWord+".") {
		return -1
	}
	return step
}

// splitTemporaryFolder returns the temporary folder in a path of folders, and what it will be called; empty: it has none.
func splitTemporaryFolder(folders string) (temporary, renamed string) {
	m := temporaryFolderRE.FindStringSubmatch(folders)
	if m == nil {
		return "", ""
	}
	return strings.TrimSuffix(m[0], "/"), strings.Join(m[1:], "")
}
