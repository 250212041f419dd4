// SPDX-License-Identifier: Apache-2.0

package loginenv

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// OwnLoginVariable is set for a worker that the coordinator of a .volley has started in its user's account.
const OwnLoginVariable = "VOLLEY_OWN_LOGIN"

var (
	// ofWorkerRE matches the worker's settings and tokens, and what describes its process or connection. With SSH_CLIENT,
	// a task's bash would read .bashrc, and overwrite the job's variables.
	ofWorkerRE = lazyregexp.New(`^((?i:VOLLEY_).*|_|PWD|OLDPWD|SHLVL|SSH2?_(CLIENT|CONNECTION|TTY|ORIGINAL_COMMAND|ASKPASS_REQUIRE))$`)
	// ofTaskRE matches what follows from the size and rank of each task. Without its own count, a library obeys OMP_NUM_THREADS.
	ofTaskRE = lazyregexp.New(`^(AWS_BATCH_.*|(OMP|MKL|OPENBLAS|NUMEXPR)_NUM_THREADS|MASTER_(ADDR|PORT)|(LOCAL_|NODE_)?(RANK|WORLD_SIZE))$`)
	// ofAllocationRE matches what a batch system tells the worker. Lightning and MPI would take it for the task's.
	ofAllocationRE = lazyregexp.New(`^((SLURMD?|SRUN|PBS|PMIX?)_.*|NCPUS)$`)
	// ofSiteRE matches those of them that only say where the batch system is.
	ofSiteRE = lazyregexp.New(`^(SLURM_(CONF|CONF_SERVER|CLUSTERS)|PBS_(CONF_FILE|DEFAULT|SERVER|EXEC|HOME))$`)

	// settingRE matches what common libraries read without a word in the user's code.
	settingRE = lazyregexp.New(`^((HF|HUGGINGFACE|HUGGING_FACE|TRANSFORMERS|SENTENCE_TRANSFORMERS|TOKENIZERS|ACCELERATE|WANDB|MLFLOW|COMET|NEPTUNE|CLEARML|` +
		`TORCH|TORCHINDUCTOR|PYTORCH|TRITON|NCCL|GLOO|UCX|FI|CUDA|CUBLAS|CUDNN|TF|TFDS|TFHUB|KERAS|JAX|XLA|VLLM|MUJOCO|KAGGLE|OPENAI|ANTHROPIC)_\w+|` +
		`(?i:(https?|all|no)_proxy)|SSL_CERT_(FILE|DIR)|\w+_CA_BUNDLE|LD_(LIBRARY_PATH|PRELOAD)|PYTHON(PATH|USERBASE)|XDG_CACHE_HOME|JAVA_HOME|NLTK_DATA|` +
		`R_LIBS\w*|JULIA_DEPOT_PATH|PERL5LIB|\w+_LICENSE_FILE|APPTAINER_\w+|` +
		`AWS_(PROFILE|ACCESS_KEY_ID|SECRET_ACCESS_KEY|(DEFAULT_)?REGION|ENDPOINT_URL\w*)|GOOGLE_APPLICATION_CREDENTIALS)$`)
	// commonplaceRE matches what any login has, what only describes an installation, and the choice of GPUs.
	commonplaceRE = lazyregexp.New(`^(SHELL|TERM|MAIL|HOST|HOSTNAME|GROUP|ENVIRONMENT|EDITOR|PAGER|DISPLAY|LANGUAGE|LC_\w+|\w+_(VERSION|VISIBLE_DEVICES)|CUDA_DEVICE_ORDER)$`)
	plainNameRE   = lazyregexp.New(`^[A-Za-z_]\w{0,63}$`)
)

func nameOf(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

func staysWithWorker(variable string) bool {
	name := nameOf(variable)
	describesAllocation := ofAllocationRE.MatchString(name) && !ofSiteRE.MatchString(name)
	return ofWorkerRE.MatchString(name) || ofTaskRE.MatchString(name) || describesAllocation
}

// SelectPassed returns those of a worker's variables, as NAME=VALUE, that `loginEnv` gives to tasks.
func SelectPassed(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), staysWithWorker)
}

// ExemptLoopback returns variables with which a login's proxy gets no request for this machine. Later ones win.
func ExemptLoopback(login []string) []string {
	values := map[string]string{}
	for _, variable := range login {
		name, value, _ := strings.Cut(variable, "=")
		values[name] = value
	}
	direct := cmp.Or(values["no_proxy"], values["NO_PROXY"])
	if direct == "*" || cmp.Or(values["http_proxy"], values["HTTP_PROXY"], values["all_proxy"], values["ALL_PROXY"]) == "" {
		return login
	}
	direct = strings.TrimPrefix(direct+",localhost,127.0.0.1", ",")
	return append(slices.Clip(login), "no_proxy="+direct, "NO_PROXY="+direct)
}

// FindDropped returns, sorted, the names of a login's variables that tasks lack, and that a common library or the job's
// code reads. given has what tasks get, as NAME or NAME=VALUE.
func FindDropped(login, given []string, code string) (names []string) {
	for _, variable := range login {
		name, value, _ := strings.Cut(variable, "=")
		if value == "" || commonplaceRE.MatchString(name) || !plainNameRE.MatchString(name) {
			continue
		}
		isGiven := slices.ContainsFunc(given, func(v string) bool { return nameOf(v) == name })
		if !isGiven && (settingRE.MatchString(name) || IsReadBy(code, name)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// IsReadBy finds "NAME", $NAME, ${NAME}, ${oc.env:NAME} and `printenv NAME`.
func IsReadBy(code, name string) bool {
	return strings.Contains(code, name) && regexp.MustCompile(`["']`+name+`["']|(\$\{?|env[.:\s]\s*)`+name+`\b`).MatchString(code)
}
